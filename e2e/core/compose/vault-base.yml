services:
  protected:
    user: nobody
    init: true
    read_only: true
    tmpfs: ["/tmp:size=1m,mode=1777,noexec"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    pids_limit: 20
    shm_size: 1m
    ulimits: { nofile: 512 }
    oom_score_adj: 200
    env_file: vault.env
    restart: unless-stopped
