# One node with Prometheus and Grafana. In this directory, run: docker compose up (or docker-compose up)
#
#   ayder       http://localhost:1109   token dev
#   kafka       127.0.0.1:9092          without a login; from other containers ayder:19092
#   prometheus  http://localhost:9090
#   grafana     http://localhost:3000   without a login: the dashboard "Ayder"
#
# WARNING: all ports but Kafka's are open to your network, even behind a firewall such as ufw, and the token has full
# access. To keep them to this machine, run: PUBLISH_ON=127.0.0.1: docker compose up (the address ends with a colon).
#
# The token is for trying things out; put a secret in its place, here and in deploy/prometheus/prometheus.yml.
# Kafka clients must then log in, unless you name one of your tokens as the anonymous token.
services:
  ayder:
    build: .
    image: ayder
    environment:
      # RF_ means the same as AYDER_. It stays so that existing override files keep working: the server refuses a
      # setting that has different values under the two prefixes.
      RF_BEARER_TOKENS: dev
      # Do not put your secret into the anonymous tokens: whoever reaches a Kafka port has their rights without a login.
      AYDER_KAFKA_LISTEN: ":9092"
      AYDER_KAFKA_ADVERTISE: 127.0.0.1:9092
      AYDER_KAFKA_ANONYMOUS_TOKEN: dev
      AYDER_KAFKA_INTERNAL_LISTEN: ":19092"
      AYDER_KAFKA_INTERNAL_ADVERTISE: ayder:19092
      AYDER_KAFKA_INTERNAL_ANONYMOUS_TOKEN: dev
    ports: ["${PUBLISH_ON:-}1109:1109", "127.0.0.1:9092:9092"]
    volumes: [data:/data]
    shm_size: 2g
    # io_uring is not among the system calls that are allowed by default; without this line the server uses epoll.
    security_opt: ["seccomp=deploy/seccomp.json"]
    stop_grace_period: 30s
    restart: unless-stopped

  prometheus:
    image: prom/prometheus:v3.5.0
    command: ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus", "--storage.tsdb.retention.time=15d"]
    ports: ["${PUBLISH_ON:-}9090:9090"]
    volumes:
      - ./deploy/prometheus:/etc/prometheus:ro
      - prometheus:/prometheus
    depends_on:
      ayder: {condition: service_healthy}
    restart: unless-stopped

  grafana:
    image: grafana/grafana:12.1.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/ayder.json
    ports: ["${PUBLISH_ON:-}3000:3000"]
    volumes:
      - ./deploy/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./deploy/grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana
    depends_on: [prometheus]
    restart: unless-stopped

volumes:
  data:
  prometheus:
  grafana:
