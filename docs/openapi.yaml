# Written by npm run generate.
openapi: 3.1.0
info:
  title: Skein's own routes
  version: 0.6.0-dev
  description: The daemon serves these routes beside Docker's Engine API, on /run/skein.sock. Later releases may add fields to answers.
  license:
    name: Apache-2.0
    identifier: Apache-2.0
paths:
  /skein/doctor:
    post:
      operationId: runDoctor
      summary: Runs the checks on all hosts, or on this host if it is a worker
      description: "`Only` and `Skip` name checks. With `Facts`, the answer has `snapshots`."
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Only:
                  default: []
                  type: array
                  items:
                    type: string
                Skip:
                  default: []
                  type: array
                  items:
                    type: string
                Facts:
                  default: false
                  type: boolean
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DoctorAnswer"
        default:
          $ref: "#/components/responses/Failure"
  /skein/timeline:
    get:
      operationId: getTimeline
      summary: Lists the findings, deployments, failed tasks and changes of nodes of the last week
      parameters:
        - name: since
          in: query
          description: Seconds since 1970, or an RFC 3339 time. An entry counts by its last time.
          schema:
            type: string
        - name: service
          in: query
          description: The name of a service, which may have been removed.
          schema:
            type: string
        - name: stack
          in: query
          description: The name of a stack. It may be repeated.
          schema:
            type: string
        - name: node
          in: query
          description: A host name.
          schema:
            type: string
        - name: limit
          in: query
          description: Only so many entries, those that happened last.
          schema:
            type: integer
            minimum: 1
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Timeline"
        default:
          $ref: "#/components/responses/Failure"
  /skein/webhook:
    post:
      operationId: setWebhook
      summary: Sets the address that gets the alarms
      description: An empty address removes the webhook. No route shows the address.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Address:
                  type: string
              required:
                - Address
              additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/webhook/test:
    post:
      operationId: testWebhook
      summary: Has the leader send a test to the webhook, and fails if that does not take it
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/facts:
    get:
      operationId: getFacts
      summary: Returns the facts about this host that the checks use
      description: The fields may change with each release.
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostFacts"
        default:
          $ref: "#/components/responses/Failure"
  /skein/trace:
    post:
      operationId: trace
      summary: Follows a packet
      description: "`source` is a task, service or container, or `outside` with an empty `target`. `target` is a name, task or address. Port 0 only asks whether the target answers. `hops` follows working connections, too."
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                source:
                  type: string
                  minLength: 1
                  maxLength: 255
                target:
                  type: string
                  maxLength: 253
                port:
                  default: 0
                  type: integer
                  minimum: 0
                  maximum: 65535
                protocol:
                  default: tcp
                  type: string
                  enum:
                    - tcp
                    - udp
                family:
                  default: ipv4
                  type: string
                  enum:
                    - ipv4
                    - ipv6
                hops:
                  default: false
                  type: boolean
              required:
                - source
                - target
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TraceReport"
        default:
          $ref: "#/components/responses/Failure"
  /skein/flows:
    get:
      operationId: getFlows
      summary: Reports who talks to whom
      parameters:
        - name: seconds
          in: query
          description: The period.
          schema:
            type: integer
            minimum: 10
            maximum: 300
            default: 60
        - name: by
          in: query
          description: The ends of a flow.
          schema:
            type: string
            enum:
              - service
              - task
            default: service
        - name: failed
          in: query
          description: Only flows that are not healthy.
          schema:
            type: boolean
            default: false
        - name: filters
          in: query
          description: JSON with lists of names for `service`, `node` and `network`, as for Docker.
          schema:
            type: string
        - name: follow
          in: query
          description: Streams one report in each line, as `application/x-ndjson`.
          schema:
            type: boolean
            default: false
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/FlowsReport"
            application/x-ndjson:
              schema:
                $ref: "#/components/schemas/FlowsReport"
        default:
          $ref: "#/components/responses/Failure"
  /skein/usage:
    get:
      operationId: getUsage
      summary: Reports each node's use of CPU, memory and disk
      parameters:
        - name: service
          in: query
          description: A service's name. Asks only its nodes, and adds the use of its tasks.
          schema:
            type: string
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/UsageReport"
        default:
          $ref: "#/components/responses/Failure"
  /skein/live:
    get:
      operationId: followCluster
      summary: Streams the cluster's objects, findings and traffic as server-sent events
      description: "`x-events` has the schema of each event's data. The stream begins with one event of each kind."
      responses:
        "200":
          description: Success.
          content:
            text/event-stream:
              schema:
                type: string
              x-events:
                cluster:
                  $ref: "#/components/schemas/ClusterState"
                findings:
                  $ref: "#/components/schemas/FindingsUpdate"
                flows:
                  $ref: "#/components/schemas/FlowsUpdate"
        default:
          $ref: "#/components/responses/Failure"
  /skein/features:
    get:
      operationId: listFeatures
      summary: Lists the features that every node of this daemon's version has
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Features"
        default:
          $ref: "#/components/responses/Failure"
  /skein/gossip:
    get:
      operationId: getGossip
      summary: Shows the peers, networks and counters of the gossip
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GossipReport"
        default:
          $ref: "#/components/responses/Failure"
  /skein/images/{id}/digests:
    post:
      operationId: addImageDigests
      summary: Records `repository@sha256:…` names for an image, without asking a registry
      parameters:
        - name: id
          in: path
          required: true
          description: The image's ID, or a name without a slash.
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Digests:
                  type: array
                  items:
                    type: string
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/networks/{id}/subnets:
    post:
      operationId: addSubnets
      summary: Adds subnets to an overlay network
      parameters:
        - name: id
          in: path
          required: true
          description: The name or ID of an overlay network.
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Config:
                  type: array
                  items:
                    type: object
                    properties:
                      Subnet:
                        default: ""
                        type: string
                      IPRange:
                        default: ""
                        type: string
                      Gateway:
                        default: ""
                        type: string
                      AuxiliaryAddresses:
                        type: object
                        propertyNames:
                          type: string
                        additionalProperties:
                          type: string
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/NetworkSubnets"
        default:
          $ref: "#/components/responses/Failure"
  /skein/networks/{id}/labels:
    post:
      operationId: changeNetworkLabels
      summary: Removes keys from an overlay network's labels, and adds labels
      parameters:
        - name: id
          in: path
          required: true
          description: The name or ID of an overlay network.
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Add:
                  type: object
                  propertyNames:
                    type: string
                  additionalProperties:
                    type: string
                Remove:
                  type: array
                  items:
                    type: string
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/NetworkLabels"
        default:
          $ref: "#/components/responses/Failure"
  /skein/networks/{id}/attachable:
    post:
      operationId: setNetworkAttachable
      summary: Sets whether standalone containers may join a network of the swarm
      parameters:
        - name: id
          in: path
          required: true
          description: The name or ID of an overlay network.
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Attachable:
                  type: boolean
              required:
                - Attachable
              additionalProperties: false
      responses:
        "200":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/https:
    get:
      operationId: getHttps
      summary: Lists the names of the label `skein.https` with their certificates, and the state of each node's proxy
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HttpsStatus"
        default:
          $ref: "#/components/responses/Failure"
  /skein/https/settings:
    post:
      operationId: configureHttps
      summary: Changes the swarm's settings for HTTPS
      description: A setting that is left out stays. An empty one gets its default.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Authority:
                  type: string
                  maxLength: 2000
                AuthorityRoot:
                  type: string
                  maxLength: 32768
                Contact:
                  type: string
                  maxLength: 254
                Image:
                  type: string
                  maxLength: 1000
              additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/https/renew:
    post:
      operationId: renewCertificate
      summary: Has the leader order a name's certificate now
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Name:
                  type: string
                  maxLength: 1000
              required:
                - Name
              additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/policy:
    get:
      operationId: getPolicyStatus
      summary: Reports the version of the policy rules on each node
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PolicyStatus"
        default:
          $ref: "#/components/responses/Failure"
  /skein/policy/check:
    get:
      operationId: checkPolicy
      summary: Decides a connection without sending a packet
      parameters:
        - name: from
          in: query
          description: The client.
          schema:
            type: string
          required: true
        - name: to
          in: query
          description: The server and its port, such as `db:5432`.
          schema:
            type: string
          required: true
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PolicyCheck"
        default:
          $ref: "#/components/responses/Failure"
  /skein/policy/reach:
    get:
      operationId: getPolicyReach
      summary: Lists the services and ports that a service may connect to
      parameters:
        - name: from
          in: query
          description: The client's name.
          schema:
            type: string
          required: true
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PolicyReach"
        default:
          $ref: "#/components/responses/Failure"
  /skein/policy/suggest:
    get:
      operationId: suggestPolicy
      summary: Returns the labels that allow the audited connections
      parameters:
        - name: name
          in: query
          description: An audited stack, service or network.
          schema:
            type: string
          required: true
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PolicySuggestions"
        default:
          $ref: "#/components/responses/Failure"
  /skein/services/{id}/exec:
    post:
      operationId: createTaskExec
      summary: Creates an exec in a task on any node
      description: The body is that of `/containers/{id}/exec`. It needs `Cmd`, and `Privileged` is rejected.
      parameters:
        - name: id
          in: path
          required: true
          description: "`SERVICE`, `SERVICE.SLOT`, or `SERVICE.NODE` for a global service."
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                User:
                  default: ""
                  type: string
                Privileged:
                  default: false
                  type: boolean
                Tty:
                  default: false
                  type: boolean
                ConsoleSize:
                  type: array
                  items:
                    type: integer
                    minimum: -9007199254740991
                    maximum: 9007199254740991
                AttachStdin:
                  default: false
                  type: boolean
                AttachStdout:
                  default: false
                  type: boolean
                AttachStderr:
                  default: false
                  type: boolean
                DetachKeys:
                  default: ""
                  type: string
                Env:
                  type: array
                  items:
                    type: string
                WorkingDir:
                  default: ""
                  type: string
                Cmd:
                  type: array
                  items:
                    type: string
      responses:
        "201":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TaskExec"
        default:
          $ref: "#/components/responses/Failure"
  /skein/services/{id}/forward:
    post:
      operationId: forwardToService
      summary: Turns the connection into a tunnel to a TCP port of a service
      description: After the answer, the client speaks HTTP/2. Each `CONNECT` request is a connection to a task.
      parameters:
        - name: id
          in: path
          required: true
          description: "`SERVICE`, `SERVICE.SLOT`, or `SERVICE.NODE` for a global service."
          schema:
            type: string
        - name: port
          in: query
          description: The tasks' port.
          schema:
            type: string
          required: true
      responses:
        "200":
          description: Success.
          content:
            application/vnd.docker.raw-stream: {}
        default:
          $ref: "#/components/responses/Failure"
  /skein/services/{id}/capture:
    post:
      operationId: captureService
      summary: Streams the packets of a service's tasks as pcapng
      description: The answer has the frames of `attach`. Any input ends the capture.
      parameters:
        - name: id
          in: path
          required: true
          description: "`SERVICE`, `SERVICE.SLOT`, or `SERVICE.NODE` for a global service."
          schema:
            type: string
        - name: filter
          in: query
          description: An expression of pcap-filter(7).
          schema:
            type: string
        - name: count
          in: query
          description: Ends the capture after this many packets.
          schema:
            type: integer
            minimum: 1
        - name: snapshot
          in: query
          description: Bytes to keep of each packet.
          schema:
            type: integer
            minimum: 1
            maximum: 65792
      responses:
        "200":
          description: Success.
          content:
            application/vnd.docker.multiplexed-stream: {}
        default:
          $ref: "#/components/responses/Failure"
  /skein/disks:
    get:
      operationId: listClusterDisks
      summary: Measures the disk usage of all nodes
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ClusterDisks"
        default:
          $ref: "#/components/responses/Failure"
  /skein/disks/prune:
    post:
      operationId: pruneCluster
      summary: Removes unused data on all nodes, except what services and their rollbacks need
      parameters:
        - name: all
          in: query
          description: Also removes unused images that have a tag.
          schema:
            type: boolean
            default: false
        - name: volumes
          in: query
          description: Also removes anonymous volumes.
          schema:
            type: boolean
            default: false
        - name: filters
          in: query
          description: As for `POST /containers/prune`.
          schema:
            type: string
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ClusterPrune"
        default:
          $ref: "#/components/responses/Failure"
  /skein/volumes:
    get:
      operationId: listClusterVolumes
      summary: Lists the volumes of all nodes, with their sizes and users
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ClusterVolumes"
        default:
          $ref: "#/components/responses/Failure"
  /skein/volumes/moves:
    post:
      operationId: startMove
      summary: Begins to move a volume and its tasks to a node, or finds that move under way
      description: "`From` chooses among several valid copies. `LeaveBehind` accepts that paths and volumes with driver options are not copied."
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Volume:
                  type: string
                  minLength: 1
                  maxLength: 4096
                Node:
                  type: string
                  minLength: 1
                  maxLength: 4096
                From:
                  default: ""
                  type: string
                LeaveBehind:
                  default: false
                  type: boolean
              required:
                - Volume
                - Node
              additionalProperties: false
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/StartedMove"
        default:
          $ref: "#/components/responses/Failure"
  /skein/volumes/moves/{id}:
    get:
      operationId: getMove
      summary: Reports the progress of a move
      parameters:
        - name: id
          in: path
          required: true
          description: The move's ID.
          schema:
            type: string
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VolumeMove"
        default:
          $ref: "#/components/responses/Failure"
  /skein/volumes/assign:
    post:
      operationId: assignVolume
      summary: Makes a node's copy of a volume the valid one, and restarts its tasks there
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Volume:
                  type: string
                  minLength: 1
                  maxLength: 4096
                Node:
                  type: string
                  minLength: 1
                  maxLength: 4096
                From:
                  default: ""
                  type: string
                Empty:
                  default: false
                  type: boolean
              required:
                - Volume
                - Node
              additionalProperties: false
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VolumeAssignment"
        default:
          $ref: "#/components/responses/Failure"
  /skein/volumes/remove:
    post:
      operationId: removeCopy
      summary: Removes a node's copy of a volume
      description: "`Force` also removes one that a service needs."
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Volume:
                  type: string
                  minLength: 1
                  maxLength: 4096
                Node:
                  type: string
                  minLength: 1
                  maxLength: 4096
                Force:
                  default: false
                  type: boolean
              required:
                - Volume
                - Node
              additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/volumes/default:
    post:
      operationId: setVolumeDefault
      summary: Sets the policy of services without the label `skein.volumes`
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Default:
                  type: string
                  enum:
                    - wait
                    - follow
              required:
                - Default
              additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/access:
    post:
      operationId: limitConnection
      summary: Limits this connection to a role, for as long as it lasts
      description: The swarm refuses a name or key that it has revoked, or granted otherwise.
      parameters:
        - name: key
          in: query
          description: The fingerprint of the client's ssh key, if it is known.
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
                - type: object
                  properties:
                    Role:
                      type: string
                      const: read
                    Name:
                      type: string
                      pattern: ^\w[\w.@-]{0,127}$
                    Logs:
                      default: false
                      type: boolean
                  required:
                    - Role
                    - Name
                  additionalProperties: false
                - type: object
                  properties:
                    Role:
                      type: string
                      const: deploy
                    Name:
                      type: string
                      pattern: ^\w[\w.@-]{0,127}$
                    Stacks:
                      minItems: 1
                      maxItems: 100
                      type: array
                      items:
                        type: string
                        pattern: ^\w[\w.@-]{0,127}$
                    Networks:
                      default: []
                      maxItems: 100
                      type: array
                      items:
                        type: string
                        pattern: ^\w[\w.@-]{0,127}$
                    Domains:
                      minItems: 1
                      maxItems: 100
                      type: array
                      items:
                        type: string
                    Volumes:
                      minItems: 1
                      maxItems: 100
                      type: array
                      items:
                        type: string
                        pattern: ^\w[\w.@-]{0,127}$
                    Secrets:
                      minItems: 1
                      maxItems: 100
                      type: array
                      items:
                        type: string
                        pattern: ^\w[\w.@-]{0,127}$
                    Configs:
                      minItems: 1
                      maxItems: 100
                      type: array
                      items:
                        type: string
                        pattern: ^\w[\w.@-]{0,127}$
                    Egress:
                      type: string
                    Addresses:
                      type: integer
                      minimum: 1
                      maximum: 1000000
                  required:
                    - Role
                    - Name
                    - Stacks
                  additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/access/key:
    post:
      operationId: limitConnectionByKey
      summary: Limits this connection to the role that the swarm has granted to an ssh key
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Name:
                  type: string
                  pattern: ^\w[\w.@-]{0,127}$
                Key:
                  type: string
                  pattern: ^SHA256:[A-Za-z0-9+/]{43}$
              required:
                - Name
                - Key
              additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/grants:
    get:
      operationId: listGrants
      summary: Returns the swarm's grants, and what it has revoked
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SwarmGrants"
        default:
          $ref: "#/components/responses/Failure"
    post:
      operationId: grant
      summary: Stores the role of an ssh key
      description: It replaces the grant of that name. The key also needs a line in `authorized_keys`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
                - type: object
                  properties:
                    Role:
                      type: string
                      const: read
                    Name:
                      type: string
                      pattern: ^\w[\w.@-]{0,127}$
                    Logs:
                      default: false
                      type: boolean
                    Key:
                      type: string
                      pattern: ^SHA256:[A-Za-z0-9+/]{43}$
                  required:
                    - Role
                    - Name
                    - Key
                  additionalProperties: false
                - type: object
                  properties:
                    Role:
                      type: string
                      const: deploy
                    Name:
                      type: string
                      pattern: ^\w[\w.@-]{0,127}$
                    Stacks:
                      minItems: 1
                      maxItems: 100
                      type: array
                      items:
                        type: string
                        pattern: ^\w[\w.@-]{0,127}$
                    Networks:
                      default: []
                      maxItems: 100
                      type: array
                      items:
                        type: string
                        pattern: ^\w[\w.@-]{0,127}$
                    Domains:
                      minItems: 1
                      maxItems: 100
                      type: array
                      items:
                        type: string
                    Volumes:
                      minItems: 1
                      maxItems: 100
                      type: array
                      items:
                        type: string
                        pattern: ^\w[\w.@-]{0,127}$
                    Secrets:
                      minItems: 1
                      maxItems: 100
                      type: array
                      items:
                        type: string
                        pattern: ^\w[\w.@-]{0,127}$
                    Configs:
                      minItems: 1
                      maxItems: 100
                      type: array
                      items:
                        type: string
                        pattern: ^\w[\w.@-]{0,127}$
                    Egress:
                      type: string
                    Addresses:
                      type: integer
                      minimum: 1
                      maximum: 1000000
                    Key:
                      type: string
                      pattern: ^SHA256:[A-Za-z0-9+/]{43}$
                  required:
                    - Role
                    - Name
                    - Stacks
                    - Key
                  additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/grants/revoke:
    post:
      operationId: revoke
      summary: Takes away the access of a name, and ends its connections
      description: "`Keys` are further fingerprints that have this name in `authorized_keys`."
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Name:
                  type: string
                  pattern: ^\w[\w.@-]{0,127}$
                Keys:
                  default: []
                  maxItems: 1000
                  type: array
                  items:
                    type: string
                    pattern: ^SHA256:[A-Za-z0-9+/]{43}$
              required:
                - Name
              additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/swarm/remote-containers:
    post:
      operationId: setRemoteContainers
      summary: Sets whether managers answer for the containers of other nodes' tasks
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Enabled:
                  type: boolean
              required:
                - Enabled
              additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/volumes/check:
    post:
      operationId: checkVolumes
      summary: Finds the service specs that need one node, and what contradicts that
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Services:
                  maxItems: 10000
                  type: array
                  items:
                    type: object
                    propertyNames:
                      type: string
                    additionalProperties: {}
              required:
                - Services
              additionalProperties: false
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VolumeCheck"
        default:
          $ref: "#/components/responses/Failure"
  /skein/volumes/paths:
    post:
      operationId: checkPaths
      summary: Says which nodes have some paths, and which can take a project's files
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Paths:
                  maxItems: 10000
                  type: array
                  items:
                    type: string
                    minLength: 1
                    maxLength: 4096
                Constraints:
                  type: object
                  propertyNames:
                    type: string
                  additionalProperties:
                    type: array
                    items:
                      type: string
              required:
                - Paths
                - Constraints
              additionalProperties: false
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PathCheck"
        default:
          $ref: "#/components/responses/Failure"
  /skein/stacks/check:
    post:
      operationId: checkStack
      summary: Checks new overlay networks and service specs, and writes nothing
      description: Each map has up to 2,000 requests, and errors begin with their keys. `Replaced` has the IDs of the services that the deployment updates or removes.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Networks:
                  default: {}
                  type: object
                  propertyNames:
                    type: string
                  additionalProperties:
                    type: object
                    propertyNames:
                      type: string
                    additionalProperties: {}
                Services:
                  default: {}
                  type: object
                  propertyNames:
                    type: string
                  additionalProperties:
                    type: object
                    propertyNames:
                      type: string
                    additionalProperties: {}
                Replaced:
                  default: []
                  type: array
                  items:
                    type: string
              additionalProperties: false
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/StackCheck"
        default:
          $ref: "#/components/responses/Failure"
  /skein/builds:
    post:
      operationId: noteBuild
      summary: Notes the image that was built from some sources
      description: The fingerprint is a SHA-256 hash of the sources, which the client computes.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Fingerprint:
                  type: string
                  pattern: ^[0-9a-f]{64}$
                Image:
                  type: string
                  pattern: ^sha256:[0-9a-f]{64}$
              required:
                - Fingerprint
                - Image
              additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/builds/{id}:
    get:
      operationId: findBuild
      summary: Returns the image that was noted for some sources, if this host still has it
      parameters:
        - name: id
          in: path
          required: true
          description: The fingerprint of the sources.
          schema:
            type: string
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/BuildResult"
        default:
          $ref: "#/components/responses/Failure"
  /skein/archives/{id}:
    get:
      operationId: exportVolume
      summary: Returns a volume's files as a tar file
      description: The connection breaks if a file changes while it is read.
      parameters:
        - name: id
          in: path
          required: true
          description: The volume's name.
          schema:
            type: string
        - name: node
          in: query
          description: By default the node with the valid copy.
          schema:
            type: string
      responses:
        "200":
          description: Success.
          content:
            application/x-tar: {}
        default:
          $ref: "#/components/responses/Failure"
    post:
      operationId: importVolume
      summary: Creates a volume from the tar file in the body
      parameters:
        - name: id
          in: path
          required: true
          description: The volume's name.
          schema:
            type: string
        - name: node
          in: query
          description: By default this node.
          schema:
            type: string
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/nodes/{id}/drain:
    get:
      operationId: planDrain
      summary: Plans where a node's volumes can go
      parameters:
        - name: id
          in: path
          required: true
          description: The node's name or ID.
          schema:
            type: string
        - name: leaveBehind
          in: query
          description: Accepts that paths and volumes with driver options are not copied.
          schema:
            type: boolean
            default: false
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DrainPlan"
        default:
          $ref: "#/components/responses/Failure"
    post:
      operationId: startDrain
      summary: Begins to drain a node, unless that is under way
      description: The leader moves the volumes, replaces the tasks with `start-first`, and then sets the availability.
      parameters:
        - name: id
          in: path
          required: true
          description: The node's name or ID.
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                LeaveBehind:
                  default: false
                  type: boolean
              additionalProperties: false
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/nodes/{id}/drain/progress:
    get:
      operationId: inspectDrain
      summary: Reports the progress of a node's drain, or the end of its last one
      parameters:
        - name: id
          in: path
          required: true
          description: The node's name or ID.
          schema:
            type: string
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/NodeDrain"
        default:
          $ref: "#/components/responses/Failure"
  /skein/nodes/{id}/drain/cancel:
    post:
      operationId: cancelDrain
      summary: Ends a drain that is under way
      parameters:
        - name: id
          in: path
          required: true
          description: The node's name or ID.
          schema:
            type: string
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/nodes/{id}/vacate:
    get:
      operationId: planVacating
      summary: Tells which tasks would leave a node before its reboot, and which would stay
      parameters:
        - name: id
          in: path
          required: true
          description: The node's name or ID.
          schema:
            type: string
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Vacating"
        default:
          $ref: "#/components/responses/Failure"
    post:
      operationId: vacate
      summary: Begins or continues to move the tasks without data off a node
      description: Repeat it until `Moving` is empty. The node gets no new tasks until its next daemon connects, or for up to a minute after the last request.
      parameters:
        - name: id
          in: path
          required: true
          description: The node's name or ID.
          schema:
            type: string
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Vacating"
        default:
          $ref: "#/components/responses/Failure"
  /skein/nodes/{id}/vacate/cancel:
    post:
      operationId: cancelVacating
      summary: Lets such a node keep its remaining tasks, and take new ones
      parameters:
        - name: id
          in: path
          required: true
          description: The node's name or ID.
          schema:
            type: string
      responses:
        "204":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/rebalance:
    get:
      operationId: inspectRebalancing
      summary: Reports the progress of a rebalancing that moves one task at a time, or the end of the last one
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RebalanceProgress"
        default:
          $ref: "#/components/responses/Failure"
    post:
      operationId: rebalance
      summary: Replaces the tasks without data that have a better node
      description: Without `Services`, it looks at all replicated services. The leader moves one task at a time, and single replicas only if they are named.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                Services:
                  default: []
                  type: array
                  items:
                    type: string
                    minLength: 1
                    maxLength: 4096
                DryRun:
                  default: false
                  type: boolean
                OneAtATime:
                  type: boolean
                  const: true
              additionalProperties: false
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Rebalancing"
        default:
          $ref: "#/components/responses/Failure"
  /skein/swarm/address:
    post:
      operationId: changeAddress
      summary: Changes this node's addresses, or the address at which it looks for a manager
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                AdvertiseAddr:
                  default: ""
                  type: string
                DataPathAddr:
                  default: ""
                  type: string
                ManagerAddr:
                  default: ""
                  type: string
                AllowPlaintext:
                  default: false
                  type: boolean
      responses:
        "200":
          description: Success.
        default:
          $ref: "#/components/responses/Failure"
  /skein/swarm/network:
    post:
      operationId: changeSwarmNetwork
      summary: Adds address pools, and begins to move the swarm to another data path
      description: Empty members change nothing. The same request again finds the change under way.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                DataPath:
                  default: ""
                  type: string
                DataPathPort:
                  default: 0
                  type: integer
                  minimum: 0
                  maximum: 4294967295
                AddAddrPools:
                  type: array
                  items:
                    type: string
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/StartedChange"
        default:
          $ref: "#/components/responses/Failure"
    get:
      operationId: inspectDataPathChange
      summary: Returns the progress or the result of the last change of the data path
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DataPathChange"
        default:
          $ref: "#/components/responses/Failure"
  /skein/swarm/backup:
    get:
      operationId: backUpSwarm
      summary: Returns the swarm's state as a tar file
      responses:
        "200":
          description: Success.
          content:
            application/x-tar: {}
        default:
          $ref: "#/components/responses/Failure"
components:
  responses:
    Failure:
      description: "400: the request is invalid. 404: no such object. 501: not supported. 503: this node is not a manager or not in a swarm, or the swarm has no leader."
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Failure"
  schemas:
    AllowingLabel:
      description: The label that allows a connection, or that would allow it.
      type: object
      required:
        - kind
        - name
        - key
        - entry
        - value
      properties:
        kind:
          type: string
          enum:
            - network
            - service
        name:
          description: The name of the service or network.
          type: string
        key:
          type: string
        entry:
          description: The item that matches the connection.
          type: string
        value:
          description: The label's whole value, with that item.
          type: string
    BpfRefusal:
      type: object
      required:
        - consequence
        - reason
      properties:
        consequence:
          type: string
        reason:
          description: One line.
          type: string
    BuildResult:
      description: The image that a deployment has built from some sources.
      type: object
      required:
        - Image
      properties:
        Image:
          description: The image's ID.
          type: string
    Cause:
      description: Why something does not arrive, and what to do about it.
      type: object
      required:
        - hops
      properties:
        hops:
          type: array
          items:
            $ref: "#/components/schemas/Hop"
        tested:
          description: The experiments, each with its result.
          type: array
          items:
            type: string
        because:
          description: Only if the evidence excludes all other causes that the trace knows.
          type: string
        possible:
          description: Otherwise the causes that remain, the most likely first.
          type: array
          items:
            $ref: "#/components/schemas/Possibility"
        fix:
          type: string
        waitsMs:
          description: "Nothing is lost: the connection waits for a task or for its port, at most for this many milliseconds."
          type: number
    ClosedPortFacts:
      description: Published ports that refuse IPv6 clients, because a rule limits them for IPv4.
      type: object
      required:
        - protocol
        - first
        - last
        - links
        - rule
      properties:
        protocol:
          type: string
        first:
          type: number
        last:
          type: number
        links:
          description: Names of the links whose clients are refused.
          type: array
          items:
            type: string
        rule:
          type: string
    ClusterDisks:
      type: object
      required:
        - Nodes
        - Failures
      properties:
        Nodes:
          type: array
          items:
            type: object
            required:
              - Node
              - NodeID
              - BuildCache
              - Containers
              - Free
              - Images
              - Logs
              - Size
              - Volumes
            properties:
              Node:
                type: string
              NodeID:
                type: string
              BuildCache:
                type: number
              Containers:
                type: number
              Free:
                type: number
              Images:
                type: number
              Logs:
                type: number
              Size:
                type: number
              Volumes:
                type: number
        Failures:
          description: Names each node that could not be asked.
          type: array
          items:
            type: string
    ClusterFacts:
      description: The manager's view of the cluster.
      type: object
      required:
        - nodes
        - services
        - networks
        - tasks
      properties:
        policy:
          description: The version of the managers' rules, and labels that have no effect.
          type: object
          required:
            - version
            - warnings
          properties:
            version:
              type: string
            warnings:
              type: array
              items:
                type: string
        leftVolumes:
          description: Slots that have failed over without their data, with the names of both nodes.
          type: array
          items:
            type: object
            required:
              - service
              - slot
              - volume
              - old
              - now
            properties:
              service:
                type: string
              slot:
                type: string
              volume:
                type: string
              old:
                type: string
              now:
                type: string
        unmountedVolumes:
          description: Anonymous volumes that their slots no longer mount.
          type: array
          items:
            type: object
            required:
              - service
              - slot
              - volume
              - node
              - remedy
            properties:
              service:
                type: string
              slot:
                type: string
              volume:
                type: string
              node:
                type: string
              remedy:
                type: string
        doubtfulVolumes:
          description: "Slots whose copy on `node` is in doubt: `other` has a newer one, or had one when the slot got a new one."
          type: array
          items:
            type: object
            required:
              - service
              - slot
              - volume
              - node
              - other
              - why
            properties:
              service:
                type: string
              slot:
                type: string
              volume:
                type: string
              node:
                type: string
              other:
                type: string
              why:
                type: string
                enum:
                  - beside
                  - newer
        isPlainByDefault:
          description: The swarm sends plain VXLAN, and nobody has chosen that.
          type: boolean
        exposed:
          description: Networks of the mesh or the proxy that carry plaintext of services with an encrypted network.
          type: array
          items:
            type: object
            required:
              - network
              - services
              - reasons
            properties:
              network:
                type: string
              services:
                type: array
                items:
                  type: string
              reasons:
                type: array
                items:
                  type: string
        undeclaredWriters:
          description: Running slots that write to the same data, although no file or label allows that.
          type: array
          items:
            type: object
            required:
              - service
              - slots
              - where
              - remedy
            properties:
              service:
                type: string
              slots:
                type: array
                items:
                  type: string
              where:
                description: Such as `volume data on node1`.
                type: string
              remedy:
                type: string
        autolock:
          description: Managers are locked after a restart.
          type: boolean
        webhookFailure:
          description: Why the webhook has not taken its last message.
          type: string
        nodes:
          type: array
          items:
            type: object
            required:
              - id
              - hostname
              - address
              - manager
              - ready
            properties:
              id:
                type: string
              hostname:
                type: string
              address:
                type: string
              manager:
                type: boolean
              ready:
                type: boolean
              drained:
                type: boolean
              outdated:
                description: The version of Skein in its last session, if the leader refuses that.
                type: string
              hostAnswers:
                description: It is down, but its host answers.
                type: boolean
              clones:
                description: The addresses of other hosts with its node ID.
                type: array
                items:
                  type: string
              unfit:
                description: Why it cannot start tasks, although it is ready.
                type: object
                required:
                  - subject
                  - remedy
                properties:
                  subject:
                    type: string
                  remedy:
                    type: string
              reachable:
                description: Whether the leader reaches it. Only for managers.
                type: boolean
        services:
          type: array
          items:
            type: object
            required:
              - id
              - name
              - aliases
              - networks
            properties:
              id:
                type: string
              name:
                type: string
              aliases:
                description: Its further names on these networks.
                type: array
                items:
                  type: string
              isOnDockerd:
                description: It has a task on a node with dockerd.
                type: boolean
              names:
                description: All its names on each network, in the order in which dockerd searches those.
                type: array
                items:
                  type: object
                  required:
                    - networkId
                    - names
                  properties:
                    networkId:
                      type: string
                    names:
                      type: array
                      items:
                        type: string
              stack:
                description: The stack that it belongs to, if any.
                type: string
              networks:
                description: IDs of its networks.
                type: array
                items:
                  type: string
              virtualIps:
                type: array
                items:
                  type: object
                  required:
                    - networkId
                    - address
                  properties:
                    networkId:
                      type: string
                    address:
                      type: string
              replicas:
                description: Undefined for a job.
                $ref: "#/components/schemas/ReplicaFacts"
              schedule:
                $ref: "#/components/schemas/ScheduleFacts"
              skipped:
                description: The checks that its label `skein.doctor.skip` names.
                type: array
                items:
                  type: string
              scopedPorts:
                type: array
                items:
                  $ref: "#/components/schemas/ScopedPortFacts"
        networks:
          type: array
          items:
            type: object
            required:
              - id
              - name
              - subnets
              - addresses
              - used
              - shared
            properties:
              id:
                type: string
              name:
                type: string
              subnets:
                type: array
                items:
                  type: string
              addresses:
                description: IPv4 addresses that it has, and those in use.
                type: number
              used:
                type: number
              shared:
                description: Plain address → its holders, if there is more than one.
                type: array
                items:
                  type: object
                  required:
                    - address
                    - holders
                  properties:
                    address:
                      type: string
                    holders:
                      type: array
                      items:
                        type: string
        tasks:
          description: Tasks that should run.
          type: array
          items:
            type: object
            required:
              - id
              - name
              - nodeId
              - running
              - endpoints
            properties:
              id:
                type: string
              name:
                type: string
              nodeId:
                type: string
              running:
                type: boolean
              endpoints:
                type: array
                items:
                  type: object
                  required:
                    - networkId
                    - address
                  properties:
                    networkId:
                      type: string
                    address:
                      type: string
    ClusterPrune:
      type: object
      required:
        - Nodes
        - NetworksDeleted
        - Failures
      properties:
        Nodes:
          type: array
          items:
            type: object
            required:
              - Node
              - NodeID
            properties:
              Node:
                type: string
              NodeID:
                type: string
              ContainersDeleted:
                anyOf:
                  - type: array
                    items:
                      type: string
                  - type: "null"
              ImagesDeleted:
                anyOf:
                  - type: array
                    items:
                      type: object
                      properties:
                        Untagged:
                          anyOf:
                            - type: "null"
                            - type: string
                        Deleted:
                          anyOf:
                            - type: "null"
                            - type: string
                  - type: "null"
              NetworksDeleted:
                anyOf:
                  - type: array
                    items:
                      type: string
                  - type: "null"
              VolumesDeleted:
                anyOf:
                  - type: array
                    items:
                      type: string
                  - type: "null"
              SpaceReclaimed:
                anyOf:
                  - type: integer
                  - type: "null"
                  - type: number
              Failures:
                description: Skein's own.
                anyOf:
                  - type: array
                    items:
                      type: string
                  - type: "null"
        NetworksDeleted:
          description: Those of the swarm.
          type: array
          items:
            type: string
        Failures:
          description: Names each node that could not be asked, and each object that could not be removed.
          type: array
          items:
            type: string
    ClusterState:
      description: "Event `cluster` of `GET /skein/live`: what exists. On a worker, `services`, `tasks` and `nodes` are those of its host."
      type: object
      required:
        - manager
        - nodes
        - services
        - tasks
        - networks
      properties:
        manager:
          description: Whether the whole cluster is described.
          type: boolean
        nodes:
          type: array
          items:
            type: object
            required:
              - id
              - hostname
              - manager
              - state
              - availability
            properties:
              id:
                type: string
              hostname:
                type: string
              manager:
                type: boolean
              state:
                description: "`ready`, `down`, `disconnected` or `unknown`."
                type: string
              availability:
                description: "`active`, `pause` or `drain`."
                type: string
              address:
                description: Plain address at which the managers see it.
                type: string
              managerStatus:
                description: "`leader`, `reachable` or `unreachable`; only for managers."
                type: string
              cpus:
                description: The host's processors and memory.
                type: number
              memoryBytes:
                type: number
              unfit:
                description: Why it cannot start tasks. Only on managers.
                type: string
        services:
          type: array
          items:
            type: object
            required:
              - id
              - name
              - stack
              - running
              - wanted
              - networks
              - ports
            properties:
              id:
                type: string
              name:
                type: string
              stack:
                description: Name of its stack, '' if it has none.
                type: string
              running:
                type: number
              wanted:
                type: number
              image:
                type: string
              limits:
                description: Of each task.
                type: object
                properties:
                  cpus:
                    type: number
                  memoryBytes:
                    type: number
              job:
                description: "A job: its tasks end."
                type: boolean
              problem:
                description: Why its latest task ended or waits, if it has fewer tasks than it wants.
                type: string
              networks:
                description: Names of networks, without `ingress`.
                type: array
                items:
                  type: string
              ports:
                description: Published ports, such as `8080/tcp`.
                type: array
                items:
                  type: string
              meshPorts:
                description: Those of `ports` that every node forwards to the service. The others are open only where a task runs.
                type: array
                items:
                  type: string
              policy:
                $ref: "#/components/schemas/PolicyLabels"
        tasks:
          type: array
          items:
            type: object
            required:
              - id
              - name
              - service
              - node
              - state
              - message
            properties:
              id:
                type: string
              name:
                description: "`web.1`"
                type: string
              service:
                type: string
              node:
                description: Host name; '' while it has no node.
                type: string
              state:
                type: string
                enum:
                  - failed
                  - running
                  - starting
                  - stopping
              message:
                description: Why it failed, or why it waits.
                type: string
        ended:
          description: The last three tasks of each service that ended with an error, latest first. Only on managers.
          type: array
          items:
            type: object
            required:
              - id
              - name
              - service
              - node
              - at
              - message
            properties:
              id:
                type: string
              name:
                type: string
              service:
                type: string
              node:
                type: string
              at:
                description: Milliseconds since the epoch.
                type: number
              message:
                type: string
        networks:
          type: array
          items:
            type: object
            required:
              - id
              - name
              - subnets
            properties:
              id:
                type: string
              name:
                type: string
              subnets:
                type: array
                items:
                  type: string
              policy:
                $ref: "#/components/schemas/PolicyLabels"
    ClusterVolume:
      description: A node's copy of a volume.
      type: object
      required:
        - Name
        - NodeID
        - Node
        - Size
        - Users
        - State
      properties:
        Name:
          type: string
        NodeID:
          type: string
        Node:
          type: string
        Size:
          description: Bytes on disk; -1 if unknown.
          type: number
        Users:
          description: The slots whose data it is, and other running containers.
          type: array
          items:
            type: string
        State:
          description: "`stale`: a move or a user has replaced it. `left`: its slots do not use it, but it may have their only data. `missing`: the node should have it. `untracked`: no slot has used it."
          type: string
          enum:
            - current
            - left
            - missing
            - moving
            - stale
            - untracked
        Moved:
          description: Set if it is stale because it was moved. Other stale copies may have data that the current one lacks.
          type: boolean
    ClusterVolumes:
      type: object
      required:
        - Volumes
        - Warnings
      properties:
        Volumes:
          type: array
          items:
            $ref: "#/components/schemas/ClusterVolume"
        Warnings:
          description: About nodes that did not answer.
          type: array
          items:
            type: string
        Default:
          description: The policy of services without the label `skein.volumes`.
          type: string
          enum:
            - follow
            - wait
    ConnectionFacts:
      description: TCP connections over IPv4, as the sockets of a host's containers see them.
      type: object
      required:
        - skipped
        - failed
        - unrouted
      properties:
        skipped:
          description: Names of containers whose label `skein.doctor.skip` has `traffic`.
          type: array
          items:
            type: string
        failed:
          description: Between containers on overlay networks, only connections without a local port are listed.
          type: array
          items:
            $ref: "#/components/schemas/FailedConnections"
        onOverlay:
          description: The other failures between containers on overlay networks. The flows have them, too, with the names of the servers.
          type: array
          items:
            $ref: "#/components/schemas/FailedConnections"
        toItself:
          description: "Connections to the container's own loopback address. `isOnHost`: a program of the host listens on that port."
          type: array
          items:
            type: object
            required:
              - name
              - service
              - address
              - port
              - connected
              - refused
              - unreachable
              - unanswered
              - portless
              - quietMs
              - isRecovered
              - isDenied
              - isOnHost
            properties:
              name:
                description: Of the container. `service` is '' for a standalone one.
                type: string
              service:
                type: string
              address:
                type: string
              port:
                type: number
              connected:
                type: number
              refused:
                type: number
              unreachable:
                description: A router has reported that the address is unreachable or forbidden.
                type: number
              unanswered:
                type: number
              portless:
                description: The container had no free local port.
                type: number
              quietMs:
                description: Time since the last failure was counted.
                type: number
              isRecovered:
                description: The last connection succeeded.
                type: boolean
              isDenied:
                description: A policy rule has denied them.
                type: boolean
              localPorts:
                description: "The container's range of local ports, and its sockets: open, and in TIME_WAIT. Only if `portless` is not 0."
                type: object
                required:
                  - first
                  - last
                  - open
                  - waiting
                properties:
                  first:
                    type: number
                  last:
                    type: number
                  open:
                    type: number
                  waiting:
                    type: number
              isOnHost:
                type: boolean
        stalled:
          type: array
          items:
            $ref: "#/components/schemas/StalledConnections"
        unrouted:
          description: Containers without a default route whose kernel has found no route. `count` is since their start.
          type: array
          items:
            type: object
            required:
              - name
              - service
              - count
              - isInternal
            properties:
              name:
                type: string
              service:
                type: string
              count:
                type: number
              isInternal:
                description: None of its networks leads to the outside.
                type: boolean
    Connections:
      description: "TCP connections by result. `accepts` may be less than the rest suggests: hosts with dockerd count nothing."
      type: object
      required:
        - attempts
        - accepts
        - refusals
        - unanswered
        - resets
      properties:
        attempts:
          type: number
        accepts:
          type: number
        refusals:
          description: The server's host answered that no program listens.
          type: number
        unanswered:
          description: No answer after one second.
          type: number
        otherErrors:
          description: "Failed at the client in another way: no free local port, an ICMP error, a virtual IP without tasks. Absent if 0."
          type: number
        waits:
          description: Waited a second or more for a task, or for a new task's port. A wait does not count as a failure. Absent if 0.
          type: number
        resets:
          description: Ended by one side before both had closed them.
          type: number
    ContainerFacts:
      type: object
      required:
        - id
        - name
        - service
        - serviceId
        - started
        - takesTraffic
        - endpoints
        - publishes
        - balances
        - unknownNames
      properties:
        id:
          type: string
        name:
          type: string
        service:
          description: Name and ID of its service; '' for a standalone container.
          type: string
        serviceId:
          type: string
        started:
          description: When it started; milliseconds since the epoch. Null if it does not run.
          anyOf:
            - type: "null"
            - type: number
        takesTraffic:
          description: It is healthy, and other containers find it.
          type: boolean
        endpoints:
          type: array
          items:
            type: object
            required:
              - networkId
              - network
              - address
              - mac
              - faults
            properties:
              networkId:
                type: string
              network:
                type: string
              address:
                description: Plain address.
                type: string
              mac:
                type: string
              isIngress:
                type: boolean
              driver:
                description: Only for a link directly on a network of the host, which other hosts may share.
                type: string
                enum:
                  - ipvlan
                  - macvlan
              faults:
                description: The differences from the settings in the container's namespace.
                type: array
                items:
                  type: string
        publishes:
          type: array
          items:
            $ref: "#/components/schemas/PublicationFacts"
        filtersPackets:
          description: It may have packet filter rules of its own (CAP_NET_ADMIN), which can forward published ports.
          type: boolean
        balances:
          description: Virtual IPs whose connections lead to the wrong tasks.
          type: array
          items:
            type: object
            required:
              - virtualIp
              - expected
              - actual
            properties:
              virtualIp:
                type: string
              expected:
                type: array
                items:
                  type: string
              actual:
                type: array
                items:
                  type: string
        waitsMs:
          description: "It is a new task: connections to its closed ports wait for at most this many milliseconds."
          type: number
        listening:
          description: Its listening TCP sockets. Absent if they are unknown, or too many.
          type: array
          items:
            type: object
            required:
              - address
              - port
            properties:
              address:
                type: string
              port:
                type: number
        fullQueues:
          description: Listening sockets with more waiting connections than they accept.
          type: array
          items:
            type: object
            required:
              - port
              - waiting
            properties:
              port:
                type: number
              waiting:
                type: number
        stalledPorts:
          description: TCP ports on which connections have waited for a second, and the program has accepted none.
          type: array
          items:
            type: number
        condition:
          description: "`paused`: by `docker pause`. `stopped`: a signal has stopped one of its processes."
          type: string
          enum:
            - paused
            - stopped
        firewall:
          description: Rules in its namespace that drop packets. Others made them, because the container itself may not.
          type: array
          items:
            type: string
        unknownNames:
          description: Names of containers, services or the host that it looked up in vain in the last minutes.
          type: array
          items:
            type: object
            required:
              - name
              - count
            properties:
              name:
                type: string
              count:
                type: number
              isOngoing:
                description: It has asked again and again, also in the last seconds.
                type: boolean
              isOver:
                description: It has not asked for a minute.
                type: boolean
              isInHostsFile:
                description: The host's /etc/hosts has the name.
                type: boolean
    DataPathChange:
      description: "Skein's own: the last change of the data path. All members are empty if there was none."
      type: object
      required:
        - ID
        - DataPath
        - DataPathPort
        - Phase
        - Awaited
        - Error
      properties:
        ID:
          type: string
        DataPath:
          description: "Where it leads: `vxlan` or `wireguard`."
          type: string
        DataPathPort:
          type: number
        Phase:
          description: "`offer`, `prove`, `accept`, `send`, `commit`, `close` and `done`; or `undo` and `failed`."
          type: string
        Awaited:
          description: A line about each node that has not finished the phase.
          type: array
          items:
            type: string
        Error:
          description: Why it has failed.
          type: string
    Denial:
      description: Attempts from one client to one port that a policy rule does not allow.
      type: object
      required:
        - client
        - server
        - port
        - network
        - verdict
        - count
        - nodes
        - reason
      properties:
        client:
          description: The name of a service or container.
          type: string
        server:
          description: The same; for `skein.policy.egress`, an address or `host`.
          type: string
        port:
          description: Such as `5432/tcp`, `icmp` or `other`.
          type: string
        network:
          description: Empty for `skein.policy.egress`.
          type: string
        verdict:
          description: "`audit`: the attempts passed, because the rule is only audited."
          type: string
          enum:
            - audit
            - deny
        count:
          description: Includes the repetitions of a packet that got no answer.
          type: number
        nodes:
          description: Host names of the nodes that counted them.
          type: array
          items:
            type: string
        reason:
          type: string
        label:
          description: The item that the label `key` of a service or network lacks. Absent if no label can allow the connection.
          type: object
          required:
            - kind
            - name
            - key
            - entry
          properties:
            kind:
              type: string
            name:
              type: string
            key:
              type: string
            entry:
              type: string
        command:
          description: The command that adds it.
          type: string
    DenialFacts:
      description: Attempts that a policy rule has denied in the last minute.
      type: object
      required:
        - client
        - server
        - port
        - network
        - count
        - reason
      properties:
        client:
          type: string
        server:
          type: string
        port:
          description: Such as `5432/tcp`.
          type: string
        network:
          description: Empty for `skein.policy.egress`.
          type: string
        count:
          type: number
        reason:
          type: string
        command:
          description: The command that allows them.
          type: string
    DiskConsumer:
      description: What takes the room on the data root's file system, as plain JSON. Nodes of different versions exchange it.
      anyOf:
        - type: object
          required:
            - bytes
            - kind
            - name
            - path
            - isRotated
          properties:
            bytes:
              type: number
            kind:
              const: log
            name:
              type: string
            path:
              type: string
            isRotated:
              type: boolean
        - type: object
          required:
            - bytes
            - kind
            - name
          properties:
            bytes:
              type: number
            kind:
              type: string
              enum:
                - container
                - other
                - volume
            name:
              type: string
        - type: object
          required:
            - bytes
            - kind
          properties:
            bytes:
              type: number
            kind:
              type: string
              enum:
                - build cache
                - outside
                - rest
                - unused images
                - used images
    DiskContents:
      type: object
      required:
        - path
        - consumers
        - cleansUp
      properties:
        path:
          description: The data root.
          type: string
        consumers:
          description: The largest first. None while they are unknown.
          type: array
          items:
            $ref: "#/components/schemas/DiskConsumer"
        problem:
          description: Why they are unknown.
          type: string
        cleansUp:
          description: The setting `disk-cleanup`.
          type: boolean
    DiskSpace:
      description: Bytes and inodes. A total of 0 means that the file system has no such limit.
      type: object
      required:
        - size
        - free
        - inodes
        - freeInodes
      properties:
        size:
          type: number
        free:
          description: For users other than root, as in `df`.
          type: number
        inodes:
          type: number
        freeInodes:
          type: number
    DiskUsage:
      type: object
      required:
        - size
        - free
        - inodes
        - freeInodes
        - path
      properties:
        size:
          type: number
        free:
          description: For users other than root, as in `df`.
          type: number
        inodes:
          type: number
        freeInodes:
          type: number
        path:
          description: A directory of the daemon on it.
          type: string
    DnsServerFacts:
      description: How a DNS server has answered queries for outside names in the last 45 s.
      type: object
      required:
        - address
        - fromContainer
        - counts
        - slowestMs
        - slowPeriods
        - failuresInRow
        - quietMs
        - isRecovered
      properties:
        address:
          description: "'' stands for queries without any server to ask."
          type: string
        fromContainer:
          description: A container's option `--dns` names it.
          type: boolean
        counts:
          description: "Queries by result. NXDOMAIN is an answer. `slow`: answered after half a second or more."
          type: object
          required:
            - answered
            - slow
            - timeout
            - unreachable
            - servfail
            - refused
          properties:
            answered:
              type: number
            slow:
              type: number
            timeout:
              type: number
            unreachable:
              type: number
            servfail:
              type: number
            refused:
              type: number
        slowestMs:
          type: number
        slowPeriods:
          description: Periods of 5 s with slow answers.
          type: number
        failuresInRow:
          description: Failures since its last answer, also before the 45 s.
          type: number
        quietMs:
          description: Time since the last query that failed or was slow.
          type: number
        isRecovered:
          description: It has answered the last query in time.
          type: boolean
    DoctorAnswer:
      type: object
      required:
        - findings
        - verdict
        - checks
        - counted
        - worker
        - durationMs
      properties:
        findings:
          type: array
          items:
            $ref: "#/components/schemas/Finding"
        verdict:
          $ref: "#/components/schemas/Verdict"
        checks:
          type: array
          items:
            type: string
            enum:
              - addresses
              - balancing
              - control
              - host
              - https
              - leftovers
              - listener
              - members
              - mtu
              - names
              - nodes
              - ports
              - programs
              - records
              - rows
              - services
              - traffic
              - tunnel
              - versions
        counted:
          description: Numbers for the summary. Services and tasks are only known on a manager.
          type: object
          required:
            - nodes
          properties:
            nodes:
              type: number
            services:
              type: number
            tasks:
              type: number
        worker:
          description: The doctor looked at this host only, because it is a worker.
          type: boolean
        roundTrips:
          description: Absent with a single host.
          $ref: "#/components/schemas/RoundTrips"
        durationMs:
          type: number
        snapshots:
          description: The facts that the checks saw. Only with `Facts`. Their fields may change with each release.
          type: array
          items:
            $ref: "#/components/schemas/Snapshot"
    DrainPlan:
      type: object
      required:
        - Moves
        - Tasks
        - Unused
        - Obstacles
      properties:
        Moves:
          type: array
          items:
            type: object
            required:
              - Volumes
              - NodeID
              - Node
              - Bytes
            properties:
              Volumes:
                type: array
                items:
                  type: string
              NodeID:
                type: string
              Node:
                type: string
              Bytes:
                type: number
        Tasks:
          description: The slots that run on the node, and will run elsewhere.
          type: array
          items:
            $ref: "#/components/schemas/SlotName"
        Unused:
          description: Volumes of removed services. They stay.
          type: array
          items:
            type: string
        Obstacles:
          type: array
          items:
            type: string
    Experiment:
      description: An experiment with the ends of failing connections. It is a trace from their container to their address and port.
      type: object
      required:
        - name
        - service
        - address
        - port
        - problem
      properties:
        name:
          description: Of the container. `service` is '' for a standalone one.
          type: string
        service:
          type: string
        address:
          type: string
        port:
          type: number
        problem:
          description: "'' if the probes were answered as they should be."
          type: string
        cause:
          $ref: "#/components/schemas/Cause"
        isOutside:
          description: No task that takes traffic has the address.
          type: boolean
        answersFullSize:
          description: Undefined if that is unknown.
          type: boolean
        lookup:
          description: The container's answer for the name that the address had until some minutes ago.
          type: object
          required:
            - name
            - addresses
          properties:
            name:
              type: string
            addresses:
              type: array
              items:
                type: string
    FailedConnections:
      description: The connections of one container to one address and port in the last minute, from the first failure on.
      type: object
      required:
        - name
        - service
        - address
        - port
        - connected
        - refused
        - unreachable
        - unanswered
        - portless
        - quietMs
        - isRecovered
        - isDenied
      properties:
        name:
          description: Of the container. `service` is '' for a standalone one.
          type: string
        service:
          type: string
        address:
          type: string
        port:
          type: number
        connected:
          type: number
        refused:
          type: number
        unreachable:
          description: A router has reported that the address is unreachable or forbidden.
          type: number
        unanswered:
          type: number
        portless:
          description: The container had no free local port.
          type: number
        quietMs:
          description: Time since the last failure was counted.
          type: number
        isRecovered:
          description: The last connection succeeded.
          type: boolean
        isDenied:
          description: A policy rule has denied them.
          type: boolean
        localPorts:
          description: "The container's range of local ports, and its sockets: open, and in TIME_WAIT. Only if `portless` is not 0."
          type: object
          required:
            - first
            - last
            - open
            - waiting
          properties:
            first:
              type: number
            last:
              type: number
            open:
              type: number
            waiting:
              type: number
    FailingClient:
      description: A client whose handshakes do not complete, and whose replies go astray.
      type: object
      required:
        - client
        - port
        - publisher
        - steps
        - attempts
      properties:
        client:
          description: Plain address.
          type: string
        port:
          description: Published TCP port.
          type: number
        publisher:
          description: The service or standalone container; '' if the host does not know it.
          type: string
        arrival:
          description: The host's link by which requests come, and the gateway of its default route. Absent if that is unknown.
          type: object
          required:
            - link
          properties:
            link:
              type: string
            router:
              type: string
        steps:
          description: They end where the reply leaves the host, or goes astray.
          type: array
          items:
            $ref: "#/components/schemas/ReplyStep"
        fault:
          description: The fault of the last step.
          type: string
          enum:
            - no route
            - other link
            - subnet
        isFiltered:
          description: The host's rp_filter drops the requests. They were captured at `arrival`; otherwise that link has the address that they ask for.
          type: boolean
        attempts:
          type: number
    Failure:
      type: object
      required:
        - message
      properties:
        message:
          type: string
    Features:
      type: array
      items:
        type: string
    Finding:
      type: object
      required:
        - check
        - severity
        - subject
        - remedy
      properties:
        kind:
          description: The name of its declaration, such as `tunnel-silent`.
          type: string
        check:
          type: string
          enum:
            - addresses
            - balancing
            - control
            - host
            - https
            - leftovers
            - listener
            - members
            - mtu
            - names
            - nodes
            - ports
            - programs
            - records
            - rows
            - services
            - traffic
            - tunnel
            - versions
        severity:
          $ref: "#/components/schemas/Severity"
        subject:
          description: "The fault, without numbers that change: findings with the same subject are the same."
          type: string
        affects:
          description: The users or services that notice it.
          type: string
        seen:
          description: Observations, without any conclusion.
          type: string
        tested:
          description: The experiments, each with its result.
          type: array
          items:
            type: string
        because:
          description: The cause, only if the evidence excludes all others that the doctor knows.
          type: string
        possible:
          description: Otherwise the causes that remain, the most likely first.
          type: array
          items:
            $ref: "#/components/schemas/Possibility"
        cause:
          description: "`seen`, `because` and `possible` in one text, for programs that do not know these fields."
          type: string
        remedy:
          description: A command if there is one. Without a known cause, it is the first test.
          type: string
        about:
          description: The services or standalone containers, and the host names, that take part.
          type: object
          properties:
            services:
              type: array
              items:
                type: string
            nodes:
              type: array
              items:
                type: string
        symptomOf:
          description: The subject of another finding in the same report, if this one is only a symptom of it.
          type: string
        evidence:
          description: The facts behind it.
          type: array
          items:
            type: string
        unchecked:
          description: The checks that could not run everywhere because of it, and so have not passed.
          type: array
          items:
            type: string
            enum:
              - addresses
              - balancing
              - control
              - host
              - https
              - leftovers
              - listener
              - members
              - mtu
              - names
              - nodes
              - ports
              - programs
              - records
              - rows
              - services
              - traffic
              - tunnel
              - versions
        connection:
          description: One container with the trouble, its node, and the address that it uses. `formerName` had that address some minutes ago.
          type: object
          required:
            - nodeId
            - name
            - service
            - address
            - port
          properties:
            nodeId:
              type: string
            name:
              type: string
            service:
              type: string
            address:
              type: string
            port:
              type: number
            formerName:
              type: string
        flow:
          description: The pair of services, if it is about their traffic.
          type: object
          required:
            - client
            - server
          properties:
            client:
              type: string
            server:
              type: string
    FindingsUpdate:
      description: Event `findings` of `GET /skein/live`.
      type: object
      required:
        - findings
        - verdict
        - checkedAt
      properties:
        findings:
          description: Without notes, except those about checks that could not run.
          type: array
          items:
            $ref: "#/components/schemas/Finding"
        verdict:
          $ref: "#/components/schemas/Verdict"
        checkedAt:
          description: When the doctor ran last, as ISO 8601. '' if it has not yet.
          type: string
    Flow:
      description: Everything between one client and one server. Both are services, unless the report is by task.
      type: object
      required:
        - client
        - server
        - ports
        - networks
        - clientNodes
        - serverNodes
        - toServer
        - toClient
        - connections
        - retransmits
        - failedShare
        - retransmitShare
        - state
      properties:
        client:
          description: Name of the service, task or container that opens the connections. `outside` is every address beyond the cluster's overlay networks. An endpoint that no node knows has its address as name.
          type: string
        server:
          type: string
        ports:
          description: Ports of the server, such as `5432/tcp`. Only the first ones that were seen.
          type: array
          items:
            type: string
        addresses:
          description: "If the server is `outside`, or has them no longer: the first addresses to which connections have failed, or packets were lost."
          type: array
          items:
            type: string
        networks:
          description: Names of networks.
          type: array
          items:
            type: string
        clientNodes:
          description: Host names of the nodes with the client's and the server's tasks. Empty for `outside`.
          type: array
          items:
            type: string
        serverNodes:
          type: array
          items:
            type: string
        toServer:
          $ref: "#/components/schemas/Volume"
        toClient:
          $ref: "#/components/schemas/Volume"
        connections:
          $ref: "#/components/schemas/Connections"
        retransmits:
          description: TCP segments that were sent again, in both directions.
          type: number
        failedShare:
          description: "Connections that failed, as a share of all attempts: 0 to 1. Null without attempts."
          anyOf:
            - type: "null"
            - type: number
        retransmitShare:
          description: "Retransmitted segments as a share of all packets: 0 to 1."
          type: number
        state:
          $ref: "#/components/schemas/FlowState"
        recovered:
          description: "Only in `GET /skein/live`: it is `failing`, but its connections of the last ten seconds have all succeeded."
          type: boolean
    FlowState:
      description: "`failing`: over 5 % of the connections failed. `degraded`: over 2 % of the packets were sent again. `idle`: no packets in the window."
      type: string
      enum:
        - degraded
        - failing
        - healthy
        - idle
    FlowsReport:
      description: The traffic between clients and servers of the cluster in the last seconds.
      type: object
      required:
        - seconds
        - flows
        - other
        - missing
      properties:
        seconds:
          description: Length of the window. It is shorter than requested if the daemon has started since.
          type: number
        flows:
          description: "Worst first: by failed connections, then by retransmissions, then by bytes."
          type: array
          items:
            $ref: "#/components/schemas/Flow"
        other:
          description: Traffic of pairs beyond the limits. It has no row of its own.
          $ref: "#/components/schemas/Volume"
        missing:
          description: Nodes whose counters are missing, and why.
          type: array
          items:
            type: object
            required:
              - node
              - reason
            properties:
              node:
                type: string
              reason:
                type: string
        denials:
          description: The most frequent connections that policy rules denied or would deny. Absent if there are none.
          type: array
          items:
            $ref: "#/components/schemas/Denial"
    FlowsUpdate:
      description: "Event `flows` of `GET /skein/live`: all flows of the last minute at first, then those that have changed. Without removed services."
      type: object
      required:
        - seconds
        - other
        - missing
        - complete
        - flows
        - gone
      properties:
        seconds:
          description: Length of the window. It is shorter than requested if the daemon has started since.
          type: number
        other:
          description: Traffic of pairs beyond the limits. It has no row of its own.
          $ref: "#/components/schemas/Volume"
        missing:
          description: Nodes whose counters are missing, and why.
          type: array
          items:
            type: object
            required:
              - node
              - reason
            properties:
              node:
                type: string
              reason:
                type: string
        denials:
          description: The most frequent connections that policy rules denied or would deny. Absent if there are none.
          type: array
          items:
            $ref: "#/components/schemas/Denial"
        complete:
          description: Whether `flows` has all of them. Otherwise, it replaces the flows with the same client and server.
          type: boolean
        flows:
          type: array
          items:
            $ref: "#/components/schemas/Flow"
        gone:
          description: Flows that no longer exist.
          type: array
          items:
            type: object
            required:
              - client
              - server
            properties:
              client:
                description: Name of the service, task or container that opens the connections. `outside` is every address beyond the cluster's overlay networks. An endpoint that no node knows has its address as name.
                type: string
              server:
                type: string
    GossipReport:
      description: State and counters of this host's gossip, for diagnosis.
      type: object
      required:
        - nodeName
        - peers
        - networks
        - tableEvents
        - drops
        - localHealth
        - entries
      properties:
        nodeName:
          type: string
        peers:
          type: array
          items:
            $ref: "#/components/schemas/PeerInfo"
        networks:
          description: IDs of the networks that this host is on.
          type: array
          items:
            type: string
        tableEvents:
          description: Table events received since the start, by network.
          type: object
          additionalProperties:
            type: number
        drops:
          description: Refused input, by cause.
          type: object
          additionalProperties:
            type: number
        localHealth:
          description: "Lifeguard's health score of this node: 0 is healthy."
          type: number
        entries:
          type: object
          additionalProperties:
            type: number
    Grant:
      type: object
      required:
        - Name
        - Key
        - Role
        - Logs
        - Stacks
        - Networks
      properties:
        Name:
          type: string
        Key:
          description: The fingerprint of an ssh key, as `ssh-keygen -l` prints it.
          type: string
        Role:
          type: string
          enum:
            - deploy
            - read
        Logs:
          type: boolean
        Stacks:
          type: array
          items:
            type: string
        Networks:
          type: array
          items:
            type: string
        Domains:
          description: For the label skein.https.
          type: array
          items:
            type: string
        Volumes:
          description: Objects of others that the stacks may use.
          type: array
          items:
            type: string
        Secrets:
          type: array
          items:
            type: string
        Configs:
          type: array
          items:
            type: string
        Egress:
          description: The widest value of the label skein.policy.egress.
          type: string
        Addresses:
          description: The most addresses on each shared network.
          type: number
    Hop:
      description: One step on the way of a packet.
      type: object
      required:
        - node
        - place
        - text
        - state
      properties:
        node:
          type: string
        place:
          description: "`name`, `balance`, `eth0`, `firewall`, `peer row`, `underlay`, `tunnel`, `program`, `policy`."
          type: string
        text:
          type: string
        state:
          description: "`here`: the packet is lost at this hop."
          type: string
          enum:
            - here
            - not asked
            - ok
        details:
          description: "More lines: the expected state, or a rule."
          type: array
          items:
            type: string
    HostCondition:
      type: object
      required:
        - problems
        - pending
      properties:
        problems:
          type: array
          items:
            $ref: "#/components/schemas/HostProblem"
        pending:
          description: Parts that have not answered yet, such as `containerd`. They may only be slow.
          type: array
          items:
            type: string
    HostFacts:
      description: One host.
      type: object
      required:
        - version
        - product
        - node
        - time
        - kernel
        - limits
        - certificate
        - addresses
        - routes
        - peers
        - networks
        - containers
        - blocked
        - drops
        - repairs
        - outsideNames
        - leftovers
      properties:
        version:
          type: number
        product:
          type: string
        policy:
          type: object
          required:
            - version
            - problems
            - denials
          properties:
            version:
              description: Of the rules that the host has.
              type: string
            problems:
              type: array
              items:
                type: string
            denials:
              type: array
              items:
                $ref: "#/components/schemas/DenialFacts"
            denied:
              description: Everything that was denied while the counted connections failed, also by rules that have changed since.
              type: array
              items:
                type: object
                required:
                  - client
                  - server
                  - port
                  - network
                properties:
                  client:
                    type: string
                  server:
                    type: string
                  port:
                    description: Such as `5432/tcp`.
                    type: string
                  network:
                    description: Empty for `skein.policy.egress`.
                    type: string
        node:
          $ref: "#/components/schemas/NodeFacts"
        time:
          description: Clock of the host; milliseconds since the epoch.
          type: number
        kernel:
          type: string
        limits:
          description: Tables with a limited size. `setting` raises the limit.
          type: array
          items:
            type: object
            required:
              - name
              - used
              - limit
              - setting
            properties:
              name:
                type: string
              used:
                type: number
              limit:
                type: number
              setting:
                type: string
        condition:
          $ref: "#/components/schemas/HostCondition"
        usage:
          $ref: "#/components/schemas/HostUsage"
        diskContents:
          description: Only while the data root is low on space.
          $ref: "#/components/schemas/DiskContents"
        certificate:
          description: Validity of the node certificate; milliseconds since the epoch. Null outside of a swarm.
          anyOf:
            - type: "null"
            - type: object
              required:
                - from
                - until
              properties:
                from:
                  type: number
                until:
                  type: number
        addresses:
          description: Plain addresses of the host's links.
          type: array
          items:
            type: string
        routes:
          type: array
          items:
            type: object
            required:
              - destination
              - device
            properties:
              destination:
                type: string
              device:
                type: string
        peers:
          description: The other nodes in gossip.
          type: array
          items:
            $ref: "#/components/schemas/PeerFacts"
        networks:
          type: array
          items:
            $ref: "#/components/schemas/NetworkFacts"
        containers:
          type: array
          items:
            $ref: "#/components/schemas/ContainerFacts"
        confinement:
          type: object
          required:
            - exposed
          properties:
            exposed:
              description: Running containers without protections that a new start would give them. `service` is '' for standalone ones.
              type: array
              items:
                type: object
                required:
                  - name
                  - service
                  - lacks
                properties:
                  name:
                    type: string
                  service:
                    type: string
                  lacks:
                    type: array
                    items:
                      type: string
            lacksAppArmorParser:
              description: The kernel has AppArmor, but the program that loads profiles is not installed.
              type: boolean
        bpfRefusals:
          type: array
          items:
            $ref: "#/components/schemas/BpfRefusal"
        blocked:
          description: Published ports that another program has.
          type: array
          items:
            $ref: "#/components/schemas/PortFacts"
        drops:
          description: Rules of other programs that drop packets to published ports.
          type: array
          items:
            type: object
            required:
              - protocol
              - port
              - publisher
              - reason
              - rule
            properties:
              protocol:
                type: string
              port:
                type: number
              publisher:
                description: The service or container that publishes it.
                type: string
              reason:
                type: string
              rule:
                type: string
        diversions:
          description: Rules of other programs that lead packets for published ports to another address.
          type: array
          items:
            type: object
            required:
              - protocol
              - port
              - publisher
              - rule
            properties:
              protocol:
                type: string
              port:
                type: number
              publisher:
                description: The service or container that publishes it.
                type: string
              rule:
                type: string
        outwardDrops:
          description: Rules of other programs that drop packets of containers to the outside, by bridge.
          type: array
          items:
            type: object
            required:
              - bridge
              - rule
            properties:
              bridge:
                type: string
              rule:
                type: string
              isReply:
                type: boolean
        swarmDrops:
          description: Rules of other programs that drop packets to the ports of the swarm, as `UDP 4789`.
          type: array
          items:
            type: object
            required:
              - port
              - rule
            properties:
              port:
                type: string
              rule:
                type: string
        skippedRules:
          $ref: "#/components/schemas/SkippedRules"
        needyRules:
          description: Firewall rules that need every packet, so that the flow cache stands back.
          type: array
          items:
            type: string
        closedForIpv6:
          type: array
          items:
            $ref: "#/components/schemas/ClosedPortFacts"
        repairs:
          description: nft tables of Skein that other programs had changed, and when.
          type: array
          items:
            $ref: "#/components/schemas/RepairFacts"
        links:
          $ref: "#/components/schemas/LinkFacts"
        outsideNames:
          description: Queries for names outside of the cluster, in the last minutes.
          type: object
          required:
            - answered
            - failed
          properties:
            answered:
              type: number
            failed:
              type: number
        dnsServers:
          description: The same by server.
          type: array
          items:
            $ref: "#/components/schemas/DnsServerFacts"
        nameServerError:
          description: Why its name server has not reported those.
          type: string
        connections:
          description: Absent if the host does not count connections.
          $ref: "#/components/schemas/ConnectionFacts"
        settings:
          $ref: "#/components/schemas/SettingsFacts"
        leftovers:
          description: Namespaces and links without an owner.
          type: array
          items:
            type: string
        clockOffsetMs:
          description: How far its clock is ahead of the clock of the node that asked, in milliseconds.
          type: number
        blocks:
          description: When its daemon could not work for a while, and for how long; both in milliseconds.
          type: array
          items:
            type: object
            required:
              - time
              - milliseconds
            properties:
              time:
                type: number
              milliseconds:
                type: number
        hang:
          description: The last daemon that the keeper has ended, and the file with this evidence.
          type: object
          required:
            - time
            - kind
            - stack
            - file
          properties:
            time:
              type: number
            kind:
              type: string
            stack:
              type: array
              items:
                type: string
            file:
              type: string
        relay:
          description: The host that relayed the question, because the node that asked could not reach this one.
          type: string
        reached:
          description: Connections that it has tried to other nodes.
          type: array
          items:
            $ref: "#/components/schemas/ReachFacts"
        plaintextFrom:
          description: Hosts that sent unencrypted packets of encrypted networks to this one, and that dropped them.
          type: array
          items:
            type: string
        wireguard:
          description: WireGuard's tunnels to the other nodes, if it carries all traffic between nodes.
          type: array
          items:
            $ref: "#/components/schemas/WireguardFacts"
        tunnels:
          description: Probes over the tunnels to other hosts.
          type: array
          items:
            $ref: "#/components/schemas/TunnelFacts"
        swarm:
          description: "Its membership: `LocalNodeState` of `docker info`, and its attempts to connect to each manager."
          type: object
          required:
            - state
            - error
            - managers
          properties:
            state:
              type: string
            error:
              type: string
            managers:
              description: "`error` is '' if the manager has accepted the connection."
              type: array
              items:
                type: object
                required:
                  - nodeId
                  - address
                  - port
                  - error
                properties:
                  nodeId:
                    type: string
                  address:
                    type: string
                  port:
                    type: number
                  error:
                    type: string
        etcd:
          description: Only on one of several managers.
          anyOf:
            - type: object
              required:
                - state
                - hasLeader
                - size
                - used
                - quota
                - alarms
              properties:
                state:
                  const: running
                hasLeader:
                  type: boolean
                size:
                  description: Bytes of its database, of the data in it, and its limit.
                  type: number
                used:
                  type: number
                quota:
                  type: number
                alarms:
                  description: Of any member, such as `NOSPACE`.
                  type: array
                  items:
                    type: string
                storeError:
                  description: Why the manager cannot copy etcd's changes into its store.
                  type: string
            - type: object
              required:
                - state
                - pid
                - processState
              properties:
                state:
                  const: hanging
                pid:
                  type: number
                processState:
                  type: string
            - type: object
              required:
                - state
                - program
                - reason
              properties:
                state:
                  const: failing
                program:
                  type: string
                reason:
                  type: string
            - type: object
              required:
                - state
              properties:
                state:
                  type: string
                  enum:
                    - missing
                    - starting
                    - unknown
        rivals:
          description: Other machines that answer ARP for an address of this node.
          type: array
          items:
            type: object
            required:
              - address
              - mac
            properties:
              address:
                type: string
              mac:
                type: string
        silentPorts:
          description: Published TCP ports of another node that did not answer its probes.
          type: array
          items:
            type: object
            required:
              - address
              - port
              - service
            properties:
              address:
                type: string
              port:
                type: number
              service:
                type: string
        failingClients:
          type: array
          items:
            $ref: "#/components/schemas/FailingClient"
        clientsError:
          description: Why those are unknown.
          type: string
        vacancies:
          description: Virtual IPs, and ports of the mesh as `tcp-80`, without a task. Connections wait for `leftMs`, or are refused if it is 0.
          type: array
          items:
            type: object
            required:
              - key
              - service
              - leftMs
            properties:
              key:
                type: string
              service:
                type: string
              leftMs:
                type: number
        plugins:
          description: Volume plugins that do not work.
          type: array
          items:
            type: object
            required:
              - name
              - fault
              - volumes
            properties:
              name:
                type: string
              fault:
                type: string
              volumes:
                type: array
                items:
                  type: string
        failing:
          description: Standalone containers that are unhealthy, or that keep restarting.
          type: array
          items:
            type: object
            required:
              - name
              - restarts
              - unhealthy
            properties:
              name:
                type: string
              restarts:
                type: number
              unhealthy:
                type: boolean
              exitCode:
                description: Of its last run.
                type: number
              evidence:
                description: Why that run ended, or why it is unhealthy.
                type: string
        strains:
          type: array
          items:
            $ref: "#/components/schemas/StrainFacts"
        rescues:
          type: array
          items:
            type: object
            required:
              - service
              - slot
              - container
              - isOfStack
              - empty
              - places
              - startedAt
              - ranMs
              - volume
              - state
            properties:
              service:
                type: string
              slot:
                description: Such as `db.1`.
                type: string
              container:
                type: string
              isOfStack:
                type: boolean
              empty:
                description: The mount that has stayed empty.
                type: object
                required:
                  - source
                  - target
                properties:
                  source:
                    type: string
                  target:
                    type: string
              places:
                type: array
                items:
                  type: object
                  required:
                    - path
                    - bytes
                    - hasImageFiles
                    - isServer
                  properties:
                    path:
                      description: In the container. It is a directory, or a file in `/`.
                      type: string
                    bytes:
                      type: number
                    hasImageFiles:
                      type: boolean
                    isServer:
                      description: It has the files of a database server.
                      type: boolean
              startedAt:
                description: In milliseconds since the epoch.
                type: number
              ranMs:
                type: number
              volume:
                type: string
              state:
                description: While the task runs, it is `due`, or `excess` if the slot has too many. A `kept` one is `mounted` while it is in use.
                type: string
                enum:
                  - due
                  - excess
                  - kept
                  - mounted
    HostProblem:
      description: Something that is wrong with the host itself.
      type: object
      required:
        - subject
        - cause
        - remedy
        - level
      properties:
        subject:
          description: Without numbers that change, and without the host's name.
          type: string
        cause:
          type: string
        remedy:
          type: string
        level:
          description: "`unfit`: the host cannot start tasks. `risk`: it may fail soon, or is slow. `lack`: one feature does not work."
          type: string
          enum:
            - lack
            - risk
            - unfit
        affects:
          type: string
        resource:
          description: The resource, if the doctor can find out who has taken it.
          type: string
          enum:
            - data root
            - memory
            - processors
            - threads
    HostRecords:
      description: The records of a network on one host.
      type: object
      required:
        - networkId
        - hostname
        - records
      properties:
        networkId:
          type: string
        hostname:
          type: string
        records:
          type: array
          items:
            $ref: "#/components/schemas/NetworkRecord"
    HostUsage:
      type: object
      required:
        - cpu
        - memory
        - disks
      properties:
        cpu:
          type: object
          required:
            - count
            - seconds
            - busy
          properties:
            count:
              type: number
            seconds:
              description: Processor time of all its processes since it started.
              type: number
            busy:
              description: Share of all processors that was in use in the last 10 to 70 seconds; null until it has been measured.
              anyOf:
                - type: "null"
                - type: number
        memory:
          description: Bytes. `available` includes caches that the kernel can drop.
          type: object
          required:
            - total
            - available
          properties:
            total:
              type: number
            available:
              type: number
        disks:
          description: The file systems that the daemon writes to, each once. The first one has the data root.
          type: array
          items:
            $ref: "#/components/schemas/DiskUsage"
    HttpsCertificate:
      description: Times are ISO 8601, or empty if there is none.
      type: object
      required:
        - Source
        - State
        - Issuer
        - Expires
        - IsOrdering
        - NextOrder
        - Error
        - Failed
      properties:
        Source:
          description: "`secret`: the service brings its own."
          type: string
          enum:
            - authority
            - secret
        State:
          type: string
          enum:
            - expired
            - missing
            - valid
        Issuer:
          type: string
        Expires:
          type: string
        IsOrdering:
          description: An order is under way, or begins as soon as a proxy runs.
          type: boolean
        NextOrder:
          description: The next renewal, or the next attempt after a failure.
          type: string
        Error:
          description: Why the last order has failed.
          type: string
        Failed:
          type: string
    HttpsFacts:
      type: object
      required:
        - status
        - names
      properties:
        status:
          type: object
          required:
            - Time
            - Routes
            - Nodes
          properties:
            Time:
              description: The manager's clock.
              type: string
            Routes:
              type: array
              items:
                $ref: "#/components/schemas/HttpsRoute"
            Nodes:
              type: array
              items:
                $ref: "#/components/schemas/HttpsNode"
            MissedImage:
              description: Set if the proxy still has an earlier release's image, because the update to this one was rolled back.
              type: string
        names:
          type: array
          items:
            $ref: "#/components/schemas/PublicNameFacts"
    HttpsNode:
      type: object
      required:
        - Node
        - State
        - Problem
        - TakenPorts
      properties:
        Node:
          type: string
        State:
          description: "`none`: no proxy belongs on the node. `outdated`: its proxy lacks the latest change. `unknown`: it did not answer."
          type: string
          enum:
            - current
            - failed
            - none
            - outdated
            - starting
            - unknown
        Problem:
          description: Why the proxy is not current.
          type: string
        TakenPorts:
          description: A sentence for each port of the proxy that another program has.
          type: array
          items:
            type: string
    HttpsRoute:
      type: object
      required:
        - Name
        - Path
        - Port
        - Service
        - ServiceID
        - Stack
        - Certificate
        - Problem
      properties:
        Name:
          type: string
        Path:
          description: Empty for all paths.
          type: string
        Port:
          type: number
        Service:
          type: string
        ServiceID:
          type: string
        Stack:
          type: string
        Certificate:
          $ref: "#/components/schemas/HttpsCertificate"
        Problem:
          description: Why the proxies do not serve it, with the remedy.
          type: string
        Listening:
          description: "Set if tasks run, but none listens on the port: the addresses on which they listen instead."
          type: array
          items:
            type: string
    HttpsSettings:
      description: Empty values of a request restore the defaults.
      type: object
      required:
        - Authority
        - AuthorityRoot
        - Contact
        - Image
      properties:
        Authority:
          description: The address of the ACME directory.
          type: string
        AuthorityRoot:
          description: "PEM: the root that has signed the certificate of that address."
          type: string
        Contact:
          description: An email address for the authority.
          type: string
        Image:
          type: string
    HttpsStatus:
      type: object
      required:
        - Time
        - Routes
        - Nodes
        - Settings
      properties:
        Time:
          description: The manager's clock.
          type: string
        Routes:
          type: array
          items:
            $ref: "#/components/schemas/HttpsRoute"
        Nodes:
          type: array
          items:
            $ref: "#/components/schemas/HttpsNode"
        Settings:
          $ref: "#/components/schemas/HttpsSettings"
        MissedImage:
          description: Set if the proxy still has an earlier release's image, because the update to this one was rolled back.
          type: string
    KilledStopFacts:
      description: The last task that was stopped has used up its grace period.
      type: object
      required:
        - graceSeconds
      properties:
        graceSeconds:
          type: number
    LinkFacts:
      type: object
      required:
        - repairs
        - faults
      properties:
        repairs:
          description: Oldest first.
          type: array
          items:
            $ref: "#/components/schemas/LinkIncidentFacts"
        faults:
          description: Links that skeind could not repair.
          type: array
          items:
            type: object
            required:
              - link
              - place
              - damage
              - time
              - error
              - isDeleted
            properties:
              link:
                type: string
              place:
                description: "`network NAME` or `the routing mesh's entrance`; '' for the host's namespace."
                type: string
              bridge:
                description: Of which the link is a port.
                type: string
              containerId:
                description: The ID of the container to which the link leads, if there is one.
                type: string
              damage:
                description: 'Each completes "the link …": `was down`.'
                type: array
                items:
                  type: string
              time:
                description: Milliseconds since the epoch.
                type: number
              error:
                type: string
              isDeleted:
                type: boolean
    LinkIncidentFacts:
      description: Skein's links that other programs have changed. New fields are optional, and the meaning of a field never changes.
      type: object
      required:
        - link
        - place
        - damage
        - time
      properties:
        link:
          type: string
        place:
          description: "`network NAME` or `the routing mesh's entrance`; '' for the host's namespace."
          type: string
        bridge:
          description: Of which the link is a port.
          type: string
        containerId:
          description: The ID of the container to which the link leads, if there is one.
          type: string
        damage:
          description: 'Each completes "the link …": `was down`.'
          type: array
          items:
            type: string
        time:
          description: Milliseconds since the epoch.
          type: number
    MountFacts:
      description: A writable mount of a container that cannot be written to.
      type: object
      required:
        - target
        - source
        - fault
      properties:
        target:
          type: string
        source:
          description: The path on the host; '' for a tmpfs of the container, or if it is not known.
          type: string
        plugin:
          description: Of its volume.
          type: string
        fault:
          $ref: "#/components/schemas/MountFault"
    MountFault:
      anyOf:
        - type: object
          required:
            - kind
            - device
            - reason
          properties:
            kind:
              const: broken
            device:
              type: string
            reason:
              type: string
        - type: object
          required:
            - kind
            - device
          properties:
            kind:
              const: read-only
            device:
              type: string
        - type: object
          required:
            - kind
            - lacks
            - space
            - isTmpfs
          properties:
            kind:
              const: full
            lacks:
              type: string
              enum:
                - inodes
                - space
            space:
              $ref: "#/components/schemas/DiskSpace"
            isTmpfs:
              type: boolean
        - type: object
          required:
            - kind
          properties:
            kind:
              const: unknown
    MoveRound:
      description: A move copies in rounds. The first one copies everything, and each further one what has changed since.
      type: object
      required:
        - Number
        - Copied
      properties:
        Number:
          description: A new leader counts from 1 again.
          type: number
        Copied:
          description: In bytes.
          type: number
        Percent:
          description: How much of the round is done, if that is known.
          type: number
    NetworkFacts:
      description: An overlay network on a host.
      type: object
      required:
        - id
        - name
        - subnets
        - loadBalancer
        - rows
        - repairs
        - digest
      properties:
        id:
          type: string
        name:
          type: string
        subnets:
          description: CIDR.
          type: array
          items:
            type: string
        loadBalancer:
          description: Plain address of this node's load balancer.
          type: string
        rows:
          description: Rows that differ from the records.
          type: array
          items:
            type: object
            required:
              - table
              - key
            properties:
              table:
                type: string
              key:
                type: string
              expected:
                type: string
              actual:
                type: string
        repairs:
          description: When other programs had changed rows; milliseconds since the epoch.
          type: array
          items:
            type: number
        digest:
          description: Equal on all hosts that have the same records.
          type: string
        announced:
          description: Addresses that the host announces in gossip but does not have, and the reverse.
          type: object
          required:
            - unknown
            - missing
          properties:
            unknown:
              type: array
              items:
                type: string
            missing:
              type: array
              items:
                type: string
    NetworkLabels:
      type: object
      required:
        - Labels
      properties:
        Labels:
          description: All labels of the network.
          type: object
          additionalProperties:
            type: string
    NetworkRecord:
      type: object
      required:
        - table
        - key
        - name
        - address
        - hash
      properties:
        table:
          type: string
        key:
          description: Endpoint ID.
          type: string
        name:
          description: The task or container, or its address.
          type: string
        address:
          description: Plain address.
          type: string
        hash:
          description: Hash of the value and the node that wrote it.
          type: string
    NetworkSubnets:
      type: object
      required:
        - Subnets
      properties:
        Subnets:
          description: All subnets of the network.
          type: array
          items:
            type: string
    NodeDrain:
      type: object
      required:
        - Phase
        - Message
        - Moves
      properties:
        Phase:
          description: "`done`: the node's availability is `drain`, and its remaining tasks are stopping."
          type: string
          enum:
            - done
            - failed
            - handing over
            - moving
        Message:
          description: The reason for a wait or a failure.
          type: string
        Moves:
          description: The IDs of its moves so far.
          type: array
          items:
            type: string
    NodeFacts:
      type: object
      required:
        - id
        - hostname
        - address
        - dataPath
        - manager
      properties:
        id:
          description: "'' outside of a swarm."
          type: string
        hostname:
          type: string
        address:
          description: Address at which other nodes reach it; '' outside of a swarm.
          type: string
        dataPath:
          description: Address of its VTEP.
          type: string
        dataPathPort:
          description: UDP port of the tunnels; 4789 by default.
          type: number
        manager:
          type: boolean
    NodeUsage:
      description: It has either `usage` or `problem`.
      type: object
      required:
        - id
        - hostname
      properties:
        id:
          type: string
        hostname:
          type: string
        usage:
          type: object
          required:
            - cpu
            - memory
            - disks
            - dataRoot
          properties:
            cpu:
              type: object
              required:
                - count
                - seconds
                - busy
              properties:
                count:
                  type: number
                seconds:
                  description: Processor time of all its processes since it started.
                  type: number
                busy:
                  description: Share of all processors that was in use in the last 10 to 70 seconds; null until it has been measured.
                  anyOf:
                    - type: "null"
                    - type: number
            memory:
              description: Bytes. `available` includes caches that the kernel can drop.
              type: object
              required:
                - total
                - available
              properties:
                total:
                  type: number
                available:
                  type: number
            disks:
              description: Disks that fail or hang are missing.
              type: array
              items:
                $ref: "#/components/schemas/RatedDisk"
            dataRoot:
              description: The `path` of the disk that has the data root.
              type: string
            tasks:
              description: The running tasks of the requested service.
              type: array
              items:
                $ref: "#/components/schemas/TaskUsage"
        problem:
          description: Why the usage is unknown.
          type: string
    PathCheck:
      type: object
      required:
        - Nodes
      properties:
        Nodes:
          type: array
          items:
            type: object
            required:
              - Name
              - Services
              - TakesFiles
              - Paths
            properties:
              Name:
                type: string
              Services:
                description: The services of the question that may run on the node.
                type: array
                items:
                  type: string
              TakesFiles:
                description: The node can run tasks whose files travel with the deployment.
                type: boolean
              Paths:
                description: A path is absent if the node has not answered. `shared` means shared storage.
                type: object
                additionalProperties:
                  type: string
                  enum:
                    - empty
                    - filled
                    - missing
                    - shared
    PeerFacts:
      type: object
      required:
        - nodeId
        - hostname
        - address
        - alive
        - answers
      properties:
        nodeId:
          type: string
        hostname:
          type: string
        address:
          type: string
        alive:
          type: boolean
        answers:
          type: boolean
        returned:
          description: The last times when gossip had lost it and it came back; milliseconds since the epoch.
          type: array
          items:
            type: number
    PeerInfo:
      description: Another node, for diagnosis.
      type: object
      required:
        - name
        - address
        - state
        - networks
        - meta
        - returned
      properties:
        swarmState:
          description: Its daemon runs, but its swarm node is locked or fails to start.
          type: string
          enum:
            - error
            - locked
        name:
          type: string
        address:
          type: string
        state:
          type: string
          enum:
            - alive
            - failed
            - left
            - suspect
        networks:
          type: array
          items:
            type: string
        meta:
          description: The text that it publishes about itself.
          type: string
        returned:
          description: The last times when it came back after a failure, in ms since 1970.
          type: array
          items:
            type: number
    PlacementFacts:
      description: Why the scheduler finds no node for a service.
      type: object
      required:
        - unsatisfied
      properties:
        unsatisfied:
          description: Constraints that no node satisfies.
          type: array
          items:
            type: string
        unavailable:
          description: "If all nodes that satisfy the constraints are out of service: one of them."
          type: object
          required:
            - node
            - state
          properties:
            node:
              type: string
            state:
              type: string
              enum:
                - down
                - drained
                - paused
        shortage:
          description: A reservation that does not fit. Amounts are in bytes or processors.
          type: object
          required:
            - resource
            - reserved
            - node
            - left
            - total
            - fitting
          properties:
            resource:
              type: string
              enum:
                - cpu
                - memory
            reserved:
              type: number
            node:
              description: The suitable node that has most left. For a global service, the one that has least.
              type: string
            left:
              type: number
            total:
              type: number
            fitting:
              description: A reservation with which all replicas fit.
              type: number
    PlainWait:
      type: object
      required:
        - kind
        - detail
      properties:
        kind:
          type: string
          enum:
            - data-elsewhere
            - data-node
            - disagreement
            - fewer-nodes
            - last-writer
            - late
            - lost-writer
            - missing-plugin
            - mount
            - new-volume
            - no-address
            - not-listening-yet
            - only-at-localhost
            - predecessor
            - restore
            - step
            - successor
            - unallocated
            - unclear-copy
            - unheard
            - volume-moving
        detail:
          type: string
    PolicyCheck:
      type: object
      required:
        - decisions
        - warnings
      properties:
        decisions:
          description: One for each network that both share; one without a network for an address.
          type: array
          items:
            type: object
            required:
              - verdict
              - reason
              - network
            properties:
              verdict:
                $ref: "#/components/schemas/PolicyVerdict"
              reason:
                description: A clause for people, such as "skein.policy.from of service db does not list web:5432".
                type: string
              label:
                description: Absent if the connection needs no label.
                $ref: "#/components/schemas/AllowingLabel"
              network:
                type: string
              command:
                type: string
        warnings:
          type: array
          items:
            type: string
    PolicyLabels:
      description: The items of the valid `skein.policy.*` labels. An absent list allows everything. Only on managers.
      type: object
      required:
        - mode
      properties:
        mode:
          type: string
          enum:
            - audit
            - enforce
        from:
          type: array
          items:
            type: string
        egress:
          type: array
          items:
            type: string
    PolicyReach:
      type: object
      required:
        - servers
      properties:
        servers:
          description: The other services on the client's networks, once for each network.
          type: array
          items:
            type: object
            required:
              - name
              - network
              - audited
            properties:
              name:
                type: string
              network:
                type: string
              ports:
                description: The only ports that the client reaches, such as `5432` or `53/udp`; perhaps none. Absent if it reaches all.
                type: array
                items:
                  type: string
              audited:
                description: A rule in audit mode would deny some of these connections.
                type: boolean
    PolicyStatus:
      type: object
      required:
        - version
        - nodes
        - warnings
      properties:
        version:
          description: The version of the managers' rules. Empty if there are none.
          type: string
        nodes:
          type: array
          items:
            type: object
            required:
              - hostname
              - state
              - version
              - problem
            properties:
              hostname:
                type: string
              state:
                description: "`unsupported`: a dockerd. `unknown`: the node did not answer."
                type: string
                enum:
                  - current
                  - failed
                  - outdated
                  - unknown
                  - unsupported
              version:
                description: The version that the node enforces.
                type: string
              problem:
                type: string
        warnings:
          description: Stored labels that are invalid, and names in rules that match no service.
          type: array
          items:
            type: string
    PolicySuggestions:
      type: object
      required:
        - suggestions
        - since
        - nodes
        - missing
      properties:
        suggestions:
          type: array
          items:
            $ref: "#/components/schemas/Suggestion"
        since:
          description: "RFC 3339: since when all answering nodes have audited all of these."
          type: string
        nodes:
          description: The host names of the nodes that answered.
          type: array
          items:
            type: string
        missing:
          description: Nodes whose record is missing or incomplete.
          type: array
          items:
            type: object
            required:
              - node
              - reason
            properties:
              node:
                type: string
              reason:
                type: string
    PolicyVerdict:
      description: "`audit`: the connection passes, but a rule that is only audited would deny it."
      type: string
      enum:
        - allow
        - audit
        - deny
    PortFacts:
      type: object
      required:
        - protocol
        - port
        - publisher
        - reason
      properties:
        protocol:
          type: string
        port:
          type: number
        publisher:
          description: The service or container that publishes it.
          type: string
        reason:
          type: string
    Possibility:
      description: A cause that the evidence neither proves nor excludes.
      type: object
      required:
        - cause
        - test
      properties:
        cause:
          type: string
        test:
          description: The command that tells it from the others, and the result that confirms it.
          type: string
        remedy:
          description: What helps if the test confirms it.
          type: string
    Protocol:
      type: string
      enum:
        - tcp
        - udp
    PublicNameFacts:
      description: A name as the manager's DNS server knows it.
      type: object
      required:
        - name
        - isUnknown
        - addresses
      properties:
        name:
          type: string
        isUnknown:
          description: The server says that it has no address.
          type: boolean
        lookupError:
          description: Why the server said nothing.
          type: string
        addresses:
          description: Without the optional members, the swarm's proxy answers at the address. Errors are codes such as `ETIMEDOUT`.
          type: array
          items:
            type: object
            required:
              - address
            properties:
              address:
                type: string
              httpError:
                type: string
              httpsError:
                type: string
              otherServer:
                description: The answer on port 80, if it is not the proxy's.
                type: string
    PublicationFacts:
      description: A published port, and the programs that listen on the port of the container to which it leads.
      type: object
      required:
        - protocol
        - publishedPort
        - targetPort
        - listeners
      properties:
        protocol:
          type: string
        publishedPort:
          type: number
        targetPort:
          type: number
        hasOtherProtocol:
          description: A program listens on the target port with the other one of TCP and UDP.
          type: boolean
        listeners:
          type: array
          items:
            type: object
            required:
              - address
              - waiting
              - limit
            properties:
              address:
                type: string
              waiting:
                description: Connections that the program has not accepted, and how many may wait.
                type: number
              limit:
                type: number
    RatedDisk:
      type: object
      required:
        - size
        - free
        - inodes
        - freeInodes
        - path
      properties:
        size:
          type: number
        free:
          description: For users other than root, as in `df`.
          type: number
        inodes:
          type: number
        freeInodes:
          type: number
        path:
          description: A directory of the daemon on it.
          type: string
        level:
          description: Absent while it has enough space and inodes.
          type: string
          enum:
            - full
            - low
    ReachFacts:
      description: An attempt to reach another node.
      type: object
      required:
        - address
        - tcp
        - udp
      properties:
        address:
          type: string
        tcp:
          description: "'' if it accepts connections to the gossip port, or else the error."
          type: string
        udp:
          description: Whether it answers gossip over UDP.
          type: boolean
        roundTripUs:
          description: Of the TCP handshake, in microseconds.
          type: number
    RebalanceProgress:
      type: object
      required:
        - Left
        - Error
      properties:
        Left:
          description: The tasks that have not moved yet. The first one is moving.
          type: array
          items:
            type: string
        Error:
          description: Why the rebalancing has ended early.
          type: string
    Rebalancing:
      type: object
      required:
        - Tasks
        - Skipped
      properties:
        Tasks:
          description: The tasks that are replaced, with their present nodes.
          type: array
          items:
            type: object
            required:
              - Name
              - ServiceID
              - Slot
              - Node
              - Pauses
            properties:
              Name:
                description: "`db.1`"
                type: string
              ServiceID:
                type: string
              Slot:
                type: number
              Node:
                type: string
              Pauses:
                description: The service has no running task meanwhile.
                type: boolean
        Skipped:
          type: array
          items:
            type: object
            required:
              - Service
              - Reason
            properties:
              Service:
                type: string
              Reason:
                type: string
        IsQueued:
          description: Tells a command of 0.5.0 to follow `GET /skein/rebalance`.
          const: true
    Refusal:
      description: The nodes that one filter of the scheduler has rejected.
      type: object
      required:
        - filter
        - count
      properties:
        filter:
          type: string
          enum:
            - access
            - address
            - availability
            - constraints
            - feature
            - fitness
            - host-port
            - max-replicas
            - platform
            - plugin
            - resources
            - subnet
        count:
          type: number
        subject:
          description: The setting that the nodes lack, or the name of an unfit node.
          type: string
        detail:
          type: string
    RepairFacts:
      type: object
      required:
        - area
        - what
        - times
      properties:
        area:
          type: string
          enum:
            - balancing
            - names
            - ports
        what:
          description: Completes "the nft table …".
          type: string
        times:
          description: Milliseconds since the epoch.
          type: array
          items:
            type: number
    ReplicaFacts:
      description: The tasks of a service. Those that have completed as they should are not wanted any more.
      type: object
      required:
        - wanted
        - running
        - starting
        - crashes
        - error
      properties:
        wanted:
          type: number
        running:
          type: number
        starting:
          description: Tasks that are on their way, without an error and in time.
          type: number
        crashes:
          description: Failures in a row of one replica, as long as they go on; otherwise 0.
          type: number
        error:
          description: Why a replica fails or waits.
          type: string
        wait:
          description: The same reason, if the replica waits. A leader of 0.5.0 does not tell.
          anyOf:
            - $ref: "#/components/schemas/PlainWait"
            - type: object
              required:
                - kind
                - refusals
              properties:
                kind:
                  const: no-node
                refusals:
                  type: array
                  items:
                    $ref: "#/components/schemas/Refusal"
            - type: object
              required:
                - kind
                - service
                - detail
              properties:
                kind:
                  const: second-writer
                service:
                  type: string
                detail:
                  type: string
        nodeId:
          description: The node of that replica's failed task.
          type: string
        isGivenUp:
          description: Its restart policy allows that replica no further task.
          type: boolean
        hasRelapses:
          description: It runs again, but has failed in the last minutes, and is likely to do so again.
          type: boolean
        placement:
          $ref: "#/components/schemas/PlacementFacts"
        canRollBack:
          description: An update has failed, and the previous spec is there.
          type: boolean
        hasNoNode:
          description: It is a global service without a task.
          type: boolean
        pausedUpdate:
          description: Why its update has stopped halfway.
          type: string
        isRefused:
          description: The update is paused because no new task could start.
          type: boolean
        awaited:
          description: Why a task that should be replaced still runs.
          type: string
        isUpToDate:
          description: All its tasks have the spec of that update.
          type: boolean
        lostOn:
          description: "For each task that ran when its node went down, and has no successor that runs: that node's ID."
          type: array
          items:
            type: string
        troubledOn:
          description: IDs of the nodes on which the failing and missing replicas have failed, or were lost.
          type: array
          items:
            type: string
        killedStop:
          $ref: "#/components/schemas/KilledStopFacts"
        hasNewTasks:
          description: A task is starting, or has just started.
          type: boolean
    ReplyStep:
      description: The kernel's route for a reply in one namespace.
      type: object
      required:
        - place
        - link
      properties:
        place:
          description: "`entrance`: of the routing mesh. `container`: one with a port of its own on the host."
          type: string
          enum:
            - container
            - entrance
            - host
        namespace:
          description: The file of the entrance's namespace.
          type: string
        link:
          description: The link of the route. Empty without a route.
          type: string
        gateway:
          type: string
        subnet:
          description: "Only if the client seems to be on the link itself: the subnet (CIDR), and its network or bridge."
          type: string
        network:
          type: string
        isOverlay:
          description: The link belongs to an overlay network.
          type: boolean
        table:
          description: Only if a rule has chosen another table than `main`.
          type: number
    RoundTrips:
      description: The round trips between hosts.
      type: object
      required:
        - pairs
        - shortestMs
        - medianMs
        - longest
      properties:
        pairs:
          description: The number of pairs of hosts that were measured.
          type: number
        shortestMs:
          type: number
        medianMs:
          type: number
        longest:
          description: Up to ten pairs with their host names, the longest first.
          type: array
          items:
            type: object
            required:
              - nodes
              - milliseconds
            properties:
              nodes:
                type: array
                items:
                  type: string
              milliseconds:
                type: number
    ScheduleFacts:
      description: The problems of a scheduled job. Times are in ISO 8601.
      type: object
      properties:
        invalid:
          description: The mistake in labels that a dockerd or an earlier release has stored.
          type: string
        failure:
          description: The latest error since the last complete run.
          type: string
        missed:
          description: "A run that has not begun in time. `isOverdue`: a run is still waiting."
          type: object
          required:
            - due
            - isOverdue
          properties:
            due:
              type: string
            isOverdue:
              type: boolean
        servedAhead:
          description: A time in the future whose run has taken place.
          type: string
        lostNode:
          description: A node that is down, and has a task of the job.
          type: string
        unplaced:
          description: Why a task has no node.
          type: string
    ScopedPortFacts:
      description: A published port that the labels `skein.publish.*` limit.
      type: object
      required:
        - port
        - addresses
        - constraints
        - nodeIds
      properties:
        port:
          description: Such as `443/tcp`.
          type: string
        addresses:
          description: Subnets. Empty means all addresses.
          type: array
          items:
            type: string
        constraints:
          type: array
          items:
            type: string
        nodeIds:
          description: The nodes that satisfy the constraints.
          type: array
          items:
            type: string
    SettingsFacts:
      type: object
      required:
        - stranded
        - proxied
      properties:
        stranded:
          description: Containers with the network of another one, which they have lost when that one stopped.
          type: array
          items:
            type: object
            required:
              - name
              - owner
              - state
            properties:
              name:
                type: string
              owner:
                type: string
              state:
                type: string
                enum:
                  - removed
                  - restarted
                  - stopped
        proxied:
          description: Containers with the variable `http_proxy`, and the items of their `no_proxy`.
          type: array
          items:
            type: object
            required:
              - name
              - service
              - exceptions
            properties:
              name:
                type: string
              service:
                type: string
              exceptions:
                type: array
                items:
                  type: string
    Severity:
      description: "`fail`: connections fail. `warn`: they may fail. `note`: the doctor could not check everything, or has to wait."
      type: string
      enum:
        - fail
        - note
        - warn
    SilentNode:
      type: object
      required:
        - nodeId
        - hostname
        - address
        - alive
        - answers
        - reason
      properties:
        nodeId:
          type: string
        hostname:
          type: string
        address:
          type: string
        alive:
          type: boolean
        answers:
          type: boolean
        returned:
          description: The last times when gossip had lost it and it came back; milliseconds since the epoch.
          type: array
          items:
            type: number
        reason:
          type: string
        swarmState:
          description: Its daemon runs, but its swarm node is locked or fails to start.
          type: string
          enum:
            - error
            - locked
        busy:
          description: It accepts connections, but did not answer in time.
          type: boolean
        condition:
          description: It has answered, but is too broken to collect its facts.
          $ref: "#/components/schemas/HostCondition"
        outdated:
          description: It has answered with this version of Skein, which the swarm refuses.
          type: string
    SkippedRules:
      description: Firewall rules of other programs that packets skip.
      type: object
      required:
        - fastPathHosts
        - tunnel
        - userChains
        - unread
      properties:
        fastPathHosts:
          description: VTEPs of the hosts with which the fast path exchanges packets.
          type: array
          items:
            type: string
        tunnel:
          description: Rules that restrict the tunnels' port. A selective one drops some packets of a tunnel, and the others all or none.
          type: array
          items:
            type: object
            required:
              - rule
              - isSelective
            properties:
              rule:
                type: string
              isSelective:
                type: boolean
        userChains:
          description: "Commands whose chain DOCKER-USER has rules, but is not called: `iptables-legacy`."
          type: array
          items:
            type: string
        unread:
          description: Errors of commands that list rules.
          type: array
          items:
            type: string
    SlotName:
      type: object
      required:
        - Name
        - ServiceID
        - Slot
      properties:
        Name:
          description: "`db.1`"
          type: string
        ServiceID:
          type: string
        Slot:
          type: number
    Snapshot:
      description: Everything that the doctor looks at, at one moment.
      type: object
      required:
        - version
        - node
        - hosts
        - silent
      properties:
        version:
          type: number
        node:
          description: The node that was asked.
          $ref: "#/components/schemas/NodeFacts"
        hosts:
          type: array
          items:
            $ref: "#/components/schemas/HostFacts"
        silent:
          description: Nodes that did not answer, and why.
          type: array
          items:
            $ref: "#/components/schemas/SilentNode"
        cluster:
          description: Undefined on a worker.
          $ref: "#/components/schemas/ClusterFacts"
        records:
          description: The gossip records of networks whose digests differ between hosts.
          type: array
          items:
            $ref: "#/components/schemas/HostRecords"
        traffic:
          description: Services whose connections fail, or whose packets are lost. Only for the check `traffic`.
          type: array
          items:
            $ref: "#/components/schemas/TrafficFacts"
        experiments:
          description: With some of the connections that fail. Only for the check `traffic`.
          type: array
          items:
            $ref: "#/components/schemas/Experiment"
        uncounted:
          description: Nodes with Skein that cannot tell whether their connections fail, and why.
          type: array
          items:
            type: object
            required:
              - node
              - reason
            properties:
              node:
                type: string
              reason:
                type: string
        noLeader:
          description: Why this manager could not confirm that it follows a leader; perhaps it was only slow. Undefined if it could, and on workers.
          type: string
        https:
          description: Only for the check `https`, on a manager of a swarm with the label skein.https.
          $ref: "#/components/schemas/HttpsFacts"
    StackCheck:
      type: object
      required:
        - Errors
      properties:
        Errors:
          description: The first refusal of each object.
          type: array
          items:
            type: string
    StalledConnections:
      description: Open connections of one container to one address and port whose data has not been acknowledged for seconds.
      type: object
      required:
        - name
        - service
        - address
        - port
        - count
        - leastBytes
      properties:
        name:
          description: Of the container. `service` is '' for a standalone one.
          type: string
        service:
          type: string
        address:
          type: string
        port:
          type: number
        count:
          type: number
        leastBytes:
          description: The fewest bytes that one of them waits to deliver.
          type: number
    StartedChange:
      type: object
      required:
        - ID
      properties:
        ID:
          description: Empty if the swarm has that data path already.
          type: string
    StartedMove:
      type: object
      required:
        - ID
      properties:
        ID:
          description: Empty if the volume is on that node already.
          type: string
    StrainFacts:
      description: A running container that suffers. Each optional member is one way.
      type: object
      required:
        - name
        - service
      properties:
        name:
          type: string
        service:
          description: "'' for a standalone container."
          type: string
        memoryKills:
          description: "`limit` is in bytes, and 0 if the host ran out of memory."
          type: object
          required:
            - count
            - limit
          properties:
            count:
              type: number
            limit:
              type: number
        throttled:
          description: "`share` of the recent scheduling periods. `limit` and `most` are numbers of processors; `most` is the host's."
          type: object
          required:
            - share
            - limit
            - most
          properties:
            share:
              type: number
            limit:
              type: number
            most:
              type: number
        pidsLimit:
          description: The limit that has refused a process or thread.
          type: number
        descriptors:
          type: object
          required:
            - program
            - limit
          properties:
            program:
              type: string
            limit:
              type: number
        zombies:
          description: "`needsInit`: their parent is the first process, which inherits all orphans."
          type: object
          required:
            - program
            - count
            - needsInit
          properties:
            program:
              type: string
            count:
              type: number
            needsInit:
              type: boolean
        starting:
          description: "It has never been healthy, and its last check failed. `isLate`: a slow start no longer explains that."
          type: object
          required:
            - evidence
            - isLate
          properties:
            evidence:
              type: string
            isLate:
              type: boolean
        deafProgram:
          description: The name of a task's first process, if its stop signal is SIGTERM, and it has no handler for that.
          type: string
        mounts:
          type: array
          items:
            $ref: "#/components/schemas/MountFacts"
    Suggestion:
      type: object
      required:
        - kind
        - name
        - stack
        - labels
        - notes
      properties:
        kind:
          type: string
          enum:
            - network
            - service
        name:
          type: string
        stack:
          type: string
        labels:
          type: object
          additionalProperties:
            type: string
        notes:
          description: Where the labels allow less or more than was observed.
          type: array
          items:
            type: string
    SwarmGrants:
      type: object
      required:
        - Grants
        - RevokedNames
        - RevokedKeys
      properties:
        Grants:
          type: array
          items:
            $ref: "#/components/schemas/Grant"
        RevokedNames:
          description: A forced command with one of these names or keys is refused, even if it has a role of its own.
          type: array
          items:
            type: string
        RevokedKeys:
          type: array
          items:
            type: string
    TaskExec:
      type: object
      required:
        - Id
        - TaskID
        - NodeID
      properties:
        Id:
          description: The ID for `/exec/{id}/start`, `resize` and `json` of the same manager.
          type: string
        TaskID:
          type: string
        NodeID:
          type: string
    TaskUsage:
      type: object
      required:
        - id
        - memoryBytes
        - cpus
      properties:
        id:
          description: The task's ID.
          type: string
        memoryBytes:
          description: Without caches that the kernel can drop.
          type: number
        cpus:
          description: "The processors that it kept busy in the last second: 0.5 is half of one."
          type: number
    Timeline:
      type: object
      required:
        - Entries
        - Warnings
      properties:
        Entries:
          description: In the order of `Time`, the oldest first.
          type: array
          items:
            $ref: "#/components/schemas/TimelineEntry"
        Warnings:
          description: Why entries may be missing.
          type: array
          items:
            type: string
    TimelineEntry:
      description: Something that has happened once, or several times in a row.
      type: object
      required:
        - Time
        - Last
        - Count
        - Kind
        - Level
        - Text
        - Detail
        - Who
        - Services
        - Nodes
        - Stack
      properties:
        Time:
          description: When it happened first, as ISO 8601.
          type: string
        Last:
          description: When it happened last.
          type: string
        Count:
          type: number
        Kind:
          description: A later release may know more kinds.
          $ref: "#/components/schemas/TimelineKind"
        Level:
          type: string
          enum:
            - fail
            - info
            - warn
        Text:
          description: One line that says what has happened.
          type: string
        Detail:
          description: The cause, the error, or what a deployment has changed, as of the last time. It may be empty.
          type: string
        Who:
          description: The author of a deployment. Empty for the swarm's own work.
          type: string
        Services:
          description: The names of the services that it concerns.
          type: array
          items:
            type: string
        Nodes:
          description: The host names of the nodes that it concerns.
          type: array
          items:
            type: string
        Stack:
          description: The stack of all these services, or empty.
          type: string
    TimelineKind:
      description: The answers of /skein/timeline.
      type: string
      enum:
        - finding-began
        - finding-ended
        - node-back
        - node-down
        - node-joined
        - node-left
        - service-created
        - service-removed
        - service-rolled-back
        - service-scaled
        - service-updated
        - task-failed
        - update-paused
        - webhook-failed
    TraceReport:
      type: object
      required:
        - version
        - source
        - target
        - port
        - protocol
        - resolution
        - tasks
        - state
        - milliseconds
      properties:
        version:
          const: 1
        source:
          description: "`address`: of a client outside. Then the tasks have the routes of replies to it, and no packet was sent."
          type: object
          required:
            - name
            - node
          properties:
            name:
              type: string
            node:
              type: string
            address:
              type: string
        target:
          type: string
        port:
          type: number
        protocol:
          $ref: "#/components/schemas/Protocol"
        resolution:
          description: "How the source finds the target: one sentence."
          type: string
        tasks:
          type: array
          items:
            $ref: "#/components/schemas/TracedTask"
        cause:
          description: A failure before any packet is sent, or beside the tasks.
          $ref: "#/components/schemas/Cause"
        state:
          type: string
          enum:
            - failed
            - ok
        milliseconds:
          type: number
    TracedTask:
      type: object
      required:
        - name
        - node
        - address
        - path
        - replyUs
        - fullSizeUs
        - state
        - problem
      properties:
        name:
          type: string
        node:
          type: string
        address:
          type: string
        path:
          type: string
          enum:
            - fast path
            - outside
            - same host
            - tunnel
        replyUs:
          description: "Time until the reply, in microseconds. Null: no reply."
          anyOf:
            - type: "null"
            - type: number
        fullSizeUs:
          description: The same for a packet of the network's MTU.
          anyOf:
            - type: "null"
            - type: number
        answersFullSize:
          description: "For an address outside that answers pings: whether it answers one of the container's MTU."
          type: boolean
        state:
          type: string
          enum:
            - failed
            - ok
        problem:
          description: "`no reply`, `refused`, … '' if everything works. If the state is `ok`, it says what was not checked, or what an audit would deny."
          type: string
        cause:
          $ref: "#/components/schemas/Cause"
    TrafficFacts:
      description: TCP between two services in the last minute. `outside` is every address beyond the overlay networks.
      type: object
      required:
        - client
        - server
        - ports
        - attempts
        - refusals
        - unanswered
        - retransmits
        - retransmitShare
      properties:
        client:
          type: string
        server:
          type: string
        ports:
          description: Of the server, such as `5432/tcp`.
          type: array
          items:
            type: string
        attempts:
          type: number
        refusals:
          type: number
        unanswered:
          description: Connections without an answer after one second.
          type: number
        otherErrors:
          description: Connections that failed at the client in another way, such as at a virtual IP without tasks.
          type: number
        retransmits:
          description: "Segments that were sent again: their number, and their share of all packets."
          type: number
        retransmitShare:
          type: number
        addresses:
          description: Some addresses outside with which it has had trouble.
          type: array
          items:
            type: string
        task:
          description: The task of the server, if the numbers are only about that one.
          type: string
        accepts:
          description: Undefined if a node that may have accepted connections has not counted them.
          type: number
        recent:
          description: The same for the last 10 to 20 seconds.
          type: object
          required:
            - attempts
            - refusals
            - unanswered
            - retransmits
          properties:
            attempts:
              type: number
            refusals:
              type: number
            unanswered:
              type: number
            otherErrors:
              type: number
            waits:
              description: Connections that have waited for a task, or for a new task's port. Absent if none has in the whole minute.
              type: number
            retransmits:
              type: number
    TunnelFacts:
      description: Packets to containers on another host, over the tunnel.
      type: object
      required:
        - address
        - network
        - path
        - arrives
        - size
        - largest
      properties:
        address:
          description: The other host's VTEP.
          type: string
        network:
          type: string
        path:
          type: string
          enum:
            - fast path
            - kernel
        encrypted:
          description: "The network is encrypted: packets between the hosts are ESP."
          type: boolean
        arrives:
          description: Whether small TCP packets are answered, and if they are not, whether a ping is.
          type: boolean
        answersPing:
          type: boolean
        link:
          description: The link of this host that carries the tunnel. Only if nothing arrives.
          type: string
        size:
          description: MTU of the network, and the largest packet that was answered.
          type: number
        largest:
          type: number
        burst:
          description: Many small probes, each sent once.
          type: object
          required:
            - sent
            - lost
          properties:
            sent:
              type: number
            lost:
              type: number
    UsageReport:
      type: object
      required:
        - nodes
      properties:
        nodes:
          description: All nodes of the swarm on a manager, otherwise this host. For a service, only the nodes with its tasks.
          type: array
          items:
            $ref: "#/components/schemas/NodeUsage"
    Vacating:
      description: The tasks of a host that is about to shut down.
      type: object
      required:
        - Moving
        - Staying
        - Obstacles
      properties:
        Moving:
          type: array
          items:
            type: object
            required:
              - Name
              - ServiceID
              - Slot
              - Pauses
              - Message
            properties:
              Name:
                description: "`db.1`"
                type: string
              ServiceID:
                type: string
              Slot:
                type: number
              Pauses:
                description: The service has no running task meanwhile.
                type: boolean
              Message:
                description: The reason why the move has not ended.
                type: string
        Staying:
          description: They stop with the host.
          type: array
          items:
            type: object
            required:
              - Name
              - ServiceID
              - Slot
              - Reason
              - Ends
            properties:
              Name:
                description: "`db.1`"
                type: string
              ServiceID:
                type: string
              Slot:
                type: number
              Reason:
                type: string
              Ends:
                description: Its restart policy allows no successor.
                type: boolean
        Obstacles:
          type: array
          items:
            type: string
    Verdict:
      description: "The worst severity. `unknown`: nothing was found, but a check could not run."
      type: string
      enum:
        - fail
        - pass
        - unknown
        - warn
    Volume:
      type: object
      required:
        - bytes
        - packets
      properties:
        bytes:
          type: number
        packets:
          type: number
    VolumeAssignment:
      type: object
      required:
        - Volumes
        - NodeID
        - Node
        - Slots
        - Warnings
      properties:
        Volumes:
          type: array
          items:
            type: string
        NodeID:
          type: string
        Node:
          type: string
        Slots:
          type: array
          items:
            $ref: "#/components/schemas/SlotName"
        Warnings:
          type: array
          items:
            type: string
    VolumeCheck:
      type: object
      required:
        - Groups
        - Nodes
        - Ties
        - Errors
        - Warnings
      properties:
        Groups:
          description: Services that need one node, with all their volumes and constraints.
          type: array
          items:
            type: object
            required:
              - Services
              - Volumes
              - Constraints
            properties:
              Services:
                type: array
                items:
                  type: string
              Volumes:
                type: array
                items:
                  type: string
              Constraints:
                type: array
                items:
                  type: string
        Nodes:
          description: The node that suits all services of a group, if one of them has yet to start there.
          type: array
          items:
            type: object
            required:
              - Services
              - NodeID
            properties:
              Services:
                type: array
                items:
                  type: string
              NodeID:
                type: string
        Ties:
          description: The services that will not fail over.
          type: array
          items:
            type: object
            required:
              - Service
              - Note
              - IsOfImage
            properties:
              Service:
                type: string
              Note:
                type: string
              IsOfImage:
                description: Only volumes of its image keep it on its node. These are known once a task has run.
                type: boolean
        Conflicts:
          description: The mounts that would not take effect, or would hide data. They fail stacks of both kinds. Absent in 0.5.0.
          type: array
          items:
            type: string
        Errors:
          type: array
          items:
            type: string
        Warnings:
          type: array
          items:
            type: string
    VolumeMove:
      type: object
      required:
        - ID
        - Volumes
        - LeftBehind
        - From
        - To
        - ToID
        - Phase
        - Error
        - Bytes
        - Copied
        - Slots
      properties:
        ID:
          type: string
        Volumes:
          type: array
          items:
            type: string
        LeftBehind:
          description: Paths and volumes of its slots that the move does not copy.
          type: array
          items:
            type: string
        From:
          type: string
        To:
          type: string
        ToID:
          type: string
        Phase:
          description: From `installing` on, the target has the valid copy. After `failed`, the source still has.
          type: string
          enum:
            - copying
            - done
            - failed
            - installing
            - stopping
        Error:
          description: Why the last attempt failed.
          type: string
        IsWaiting:
          description: "`Error` says what the move waits for, and nothing has failed. 0.5.0 does not tell."
          type: boolean
        Bytes:
          type: number
        Copied:
          description: The bytes of all rounds, which may be more than `Bytes`.
          type: number
        Round:
          description: The round that runs now. In the phase `stopping` it is the last one, and the tasks have stopped.
          $ref: "#/components/schemas/MoveRound"
        Slots:
          description: The slots that should run on the target.
          type: array
          items:
            $ref: "#/components/schemas/SlotName"
    WireguardFacts:
      type: object
      required:
        - address
        - endpoint
        - works
      properties:
        address:
          description: Inside the tunnel.
          type: string
        endpoint:
          description: Outside, without the port.
          type: string
        works:
          description: The hosts have exchanged keys in the last three minutes.
          type: boolean
