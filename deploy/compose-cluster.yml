# Three nodes on one machine, with certificates made at the first start. In this directory, where
# docker-compose 1 looks for seccomp.json, run: docker compose -f compose-cluster.yml up
#
#   node1  http://localhost:1109    node2  http://localhost:2109    node3  http://localhost:3109    token change-me
#
# Any of them takes any request: followers forward to the leader.
#
# WARNING: these three ports are open to your network, even behind a firewall such as ufw, and the token has full
# access. To keep them to this machine, put PUBLISH_ON=127.0.0.1: before the command (the address ends with a colon).
#
# Kafka clients use 127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094, or from other containers
# node1:19092,node2:19092,node3:19092. They need no login as long as the anonymous token is one of the tokens.
x-node: &node
  image: ayder
  depends_on:
    certs: {condition: service_completed_successfully}
  security_opt: ["seccomp=./seccomp.json"]
  shm_size: 2g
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
  # Do not put your secret into the anonymous tokens: whoever reaches a Kafka port has their rights without a login.
  AYDER_KAFKA_LISTEN: ":9092"
  AYDER_KAFKA_ANONYMOUS_TOKEN: change-me
  AYDER_KAFKA_INTERNAL_LISTEN: ":19092" # advertised with the node's host in RF_HA_NODES
  AYDER_KAFKA_INTERNAL_ANONYMOUS_TOKEN: change-me

services:
  certs:
    build: {context: .., target: certs}
    image: ayder-certs
    command: ["--keep", "node1=node1", "node2=node2", "node3=node3"]
    volumes: [certs:/run/certs]

  node1:
    <<: *node
    build: {context: ..} # for all three: BuildKit fails if several services build one image at once
    environment:
      <<: *environment
      RF_HA_NODE_ID: node1
      RF_HA_BOOTSTRAP_LEADER: "1"
      RF_HA_TLS_CERT: /run/certs/node1.crt
      RF_HA_TLS_KEY: /run/certs/node1.key
      AYDER_KAFKA_ADVERTISE: 127.0.0.1:9092
    ports: ["${PUBLISH_ON:-}1109:1109", "127.0.0.1:9092:9092"]
    volumes: [data1:/data, certs:/run/certs:ro]

  node2:
    <<: *node
    environment:
      <<: *environment
      RF_HA_NODE_ID: node2
      RF_HA_TLS_CERT: /run/certs/node2.crt
      RF_HA_TLS_KEY: /run/certs/node2.key
      AYDER_KAFKA_ADVERTISE: 127.0.0.1:9093
    ports: ["${PUBLISH_ON:-}2109:1109", "127.0.0.1:9093:9092"]
    volumes: [data2:/data, certs:/run/certs:ro]

  node3:
    <<: *node
    environment:
      <<: *environment
      RF_HA_NODE_ID: node3
      RF_HA_TLS_CERT: /run/certs/node3.crt
      RF_HA_TLS_KEY: /run/certs/node3.key
      AYDER_KAFKA_ADVERTISE: 127.0.0.1:9094
    ports: ["${PUBLISH_ON:-}3109:1109", "127.0.0.1:9094:9092"]
    volumes: [data3:/data, certs:/run/certs:ro]

volumes:
  certs:
  data1:
  data2:
  data3:
