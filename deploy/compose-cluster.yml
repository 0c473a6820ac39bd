# Three nodes on one machine, with certificates made at the first start: docker compose -f deploy/compose-cluster.yml up
#
#   node1  http://localhost:1109    node2  http://localhost:2109    node3  http://localhost:3109    token change-me
#
# Any of them takes any request: followers forward to the leader.
x-node: &node
  build: {context: ..}
  image: ayder
  depends_on:
    certs: {condition: service_completed_successfully}
  security_opt: ["seccomp=./seccomp.json"]
  shm_size: 2g
  ulimits:
    nofile: 1048576
    memlock: -1
  stop_grace_period: 30s
  restart: unless-stopped

# RF_ means the same as AYDER_. It stays so that existing override files keep working: the server refuses a
# setting that has different values under the two prefixes.
x-environment: &environment
  RF_BEARER_TOKENS: change-me
  RF_HA_ENABLED: "1"
  RF_HA_NODES: node1:node1:7000:100:1109,node2:node2:7000:50:1109,node3:node3:7000:25:1109
  RF_HA_WRITE_CONCERN: "2"
  RF_HA_TLS: "1"
  RF_HA_TLS_CA: /run/certs/ca.crt

services:
  certs:
    build: {context: .., target: certs}
    image: ayder-certs
    command: ["--keep", "node1=node1", "node2=node2", "node3=node3"]
    volumes: [certs:/run/certs]

  node1:
    <<: *node
    environment:
      <<: *environment
      RF_HA_NODE_ID: node1
      RF_HA_BOOTSTRAP_LEADER: "1"
      RF_HA_TLS_CERT: /run/certs/node1.crt
      RF_HA_TLS_KEY: /run/certs/node1.key
    ports: ["1109:1109"]
    volumes: [data1:/data, certs:/run/certs:ro]

  node2:
    <<: *node
    environment:
      <<: *environment
      RF_HA_NODE_ID: node2
      RF_HA_TLS_CERT: /run/certs/node2.crt
      RF_HA_TLS_KEY: /run/certs/node2.key
    ports: ["2109:1109"]
    volumes: [data2:/data, certs:/run/certs:ro]

  node3:
    <<: *node
    environment:
      <<: *environment
      RF_HA_NODE_ID: node3
      RF_HA_TLS_CERT: /run/certs/node3.crt
      RF_HA_TLS_KEY: /run/certs/node3.key
    ports: ["3109:1109"]
    volumes: [data3:/data, certs:/run/certs:ro]

volumes:
  certs:
  data1:
  data2:
  data3:
