/** Images with the real docker command: saved, exported, committed, without names, and for other platforms. */
import assert from 'node:assert/strict';
import { skeinBinary } from '../../support/cluster.ts';
import { part } from '../parts.ts';

export const images = part('images with the docker command', async ({ cluster, context, alone }) => {
  await alone();
  const shell = (script: string) =>
    cluster.run('node1', ['sh', '-c', `skein=${skeinBinary}; ${script}`], { timeoutMs: 60_000 });
  const must = (script: string): string => {
    const { exitCode, stdout, stderr } = shell(script);
    assert.equal(exitCode, 0, `${script}: ${stderr}`);
    return stdout.trim();
  };

  await context.test('an image that was imported without a name is listed', () => {
    const id = must('cd /etc; tar -c hostname | docker import -').slice('sha256:'.length, 'sha256:'.length + 12);
    assert.match(must('docker images'), new RegExp(`<none> +<none> +${id}`));
    must(`docker rmi ${id}`);
  });

  await context.test('loading a damaged archive reports the error in the stream, as dockerd does', () => {
    const answer = shell(
      'head -c 700 /dev/urandom | curl -si --unix-socket $(echo $DOCKER_HOST | cut -c 8-) --data-binary @- http://docker/v1.51/images/load',
    );
    assert.match(answer.stdout, /^HTTP\/1\.1 200 .*"errorDetail":\{"message":"[^"]+"\}/s);
    assert.notEqual(shell('head -c 700 /dev/urandom | docker load').exitCode, 0);
  });

  await context.test('a client that leaves once it has the status of a load has the image', () => {
    must('cd /etc; tar -c hostname | docker import - brief:1');
    must('docker save -o brief.tar brief:1; docker rmi brief:1');
    const request = `printf 'POST /images/load?quiet=1 HTTP/1.1\\r\\nHost: d\\r\\nContent-Length: %s\\r\\n\\r\\n' $(stat -c %s brief.tar) | cat - brief.tar`;
    const client = `const s = net.connect(process.env.DOCKER_HOST.slice(7)); process.stdin.pipe(s, { end: false }); s.once("data", () => process.exit())`;
    must(`${request} | ${process.execPath} -e '${client}'`);
    must('docker rmi brief:1');
  });

  await context.test('--platform never runs the image of another platform', () => {
    const other = process.arch === 'arm64' ? 'linux/amd64' : 'linux/arm64';
    const { exitCode, stderr } = shell(`docker run --rm --pull never --platform ${other} ubuntu true`);
    assert.notEqual(exitCode, 0);
    assert.match(stderr, new RegExp(`does not match the specified platform \\(${other}\\)`));
  });

  await context.test('saved images are the same after loading, with all their tags', () => {
    const id = must('docker image inspect -f {{.Id}} ubuntu');
    must('docker tag ubuntu kept:1; docker tag ubuntu kept:2');
    must('docker save kept > saved.tar; docker save -o byid.tar kept:1 ubuntu');
    assert.match(must('tar -xOf saved.tar manifest.json'), /"RepoTags":\["kept:1","kept:2"\]/);
    must('docker rmi kept:1 kept:2 ubuntu');
    assert.equal(must('docker images -q'), '');
    assert.equal(must('docker load -i saved.tar'), 'Loaded image: kept:1\nLoaded image: kept:2');
    assert.equal(must('docker image inspect -f {{.Id}} kept:2'), id);
    must('docker load -i byid.tar; rm saved.tar byid.tar');
    assert.equal(must('docker run --rm ubuntu echo runs'), 'runs');
    assert.match(shell('docker save nosuch | cat').stderr, /No such image: nosuch:latest/);
  });

  await context.test('an exported container can be imported, without its volumes', () => {
    must(
      'docker run -d --name source -v /data ubuntu sh -c "echo mine > /own; echo secret > /data/x; rm /etc/passwd; sleep 1000"',
    );
    must('until docker exec source test ! -e /etc/passwd; do sleep 0.1; done');
    must('docker export source | docker import -c "CMD cat /own" - copy');
    assert.equal(must('docker run --rm copy'), 'mine');
    assert.equal(
      must('docker run --rm copy sh -c "ls /data; ls /etc/passwd 2>&1 | wc -l; ls -d /.//*own"'),
      '1\n/.//own',
    );
    must('docker rm -f -v source');
  });

  await context.test('a committed container runs with its changes and settings', () => {
    must('docker run -d --name work -e KEPT=yes ubuntu sh -c "echo new > /made; rm /etc/group; sleep 1000"');
    must('until docker exec work test ! -e /etc/group; do sleep 0.1; done');
    const id = must(
      'docker commit -a Somebody -m why -c "CMD echo \\$KEPT; cat /made; ls /etc/group" -c "LABEL a=b" work made:1',
    );
    const { stdout, stderr } = shell('docker run --rm made:1');
    assert.equal(stdout, 'yes\nnew\n');
    assert.match(stderr, /No such file/);
    assert.equal(must('docker exec work sh -c "echo again > /etc/hostid; cat /etc/hostid"'), 'again');
    const shown = must('docker inspect -f "{{.Id}} {{.Author}} {{.Comment}} {{.Config.Labels.a}}" made:1');
    assert.equal(shown, `${id} Somebody why b`);
    assert.match(must('docker history made:1'), /why/);
    must('docker save made:1 > made.tar; docker rm -f work; docker rmi made:1; docker load -i made.tar');
    assert.equal(shell('docker run --rm made:1').stdout, 'yes\nnew\n');
  });

  await context.test('the skein command saves, exports, commits and pushes, too', () => {
    must('docker create --name idle ubuntu true');
    assert.match(must('$skein commit -c "CMD echo hi" idle 127.0.0.1:5999/idle:1'), /^sha256:/);
    assert.match(must('$skein export idle | tar -t'), /^etc\/$/m);
    assert.match(must('$skein save 127.0.0.1:5999/idle:1 | tar -t'), /^manifest\.json$/m);
    assert.match(shell('$skein push 127.0.0.1:5999/idle:1').stderr, /127\.0\.0\.1:5999: connect: connection refused/);
    must('docker rm idle');
  });

  await context.test('removing an image for another platform removes nothing', () => {
    const platforms = encodeURIComponent(JSON.stringify({ os: 'linux', architecture: 's390x' }));
    const url = `http://docker/v1.50/images/ubuntu?force=1&platforms=${platforms}`;
    assert.match(
      must(`curl -s -X DELETE --unix-socket /run/skein.sock '${url}'`),
      /does not provide the specified platform/,
    );
    must('docker image inspect ubuntu');
  });

  await context.test('a manager that cannot read its services prunes none of their images', async () => {
    must('tar -C /etc -c hostname | docker import - only-here; docker swarm init --advertise-addr eth0 --autolock');
    must('docker service create -d --name app --replicas 0 only-here true');
    const key = must('docker swarm unlock-key -q');
    await cluster.lab.stopDaemon('node1', 'SIGTERM');
    await cluster.lab.startDaemon('node1');
    for (const command of ['image', 'system']) {
      const { exitCode, stderr } = shell(`docker ${command} prune -af`);
      assert.match(`${exitCode} ${stderr}`, /^1 .*cannot prune images.*docker swarm unlock/);
    }
    must(`echo ${key} | docker swarm unlock; docker image prune -af`);
    assert.equal(must('docker images --format {{.Repository}}'), 'only-here');
    must('docker swarm leave --force');
  });
  await cluster.importUbuntu(['node1']);
});
