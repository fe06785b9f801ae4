# Three writers, a read replica, a load balancer and Prometheus on one machine. See README.md.
name: writ

x-confined: &confined
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-writ: &writ
  <<: *confined
  image: writ:0.5.0
  # The service `kek` builds the image. A public image with this name would not be Writ.
  pull_policy: never

x-node: &node
  <<: *writ
  restart: unless-stopped
  # After the drain, a node takes up to 15 s to finish its calls.
  stop_grace_period: 40s
  depends_on:
    kek: {condition: service_completed_successfully}
    bootstrap-secret: {condition: service_completed_successfully}

x-settings: &settings
  WRIT_BOOTSTRAP_SEEDS: writer-1:7401,writer-2:7401,writer-3:7401
  WRIT_BOOTSTRAP_SECRET_FILE: /etc/writ/bootstrap/secret
  # No request leaves this machine, because all ports are published on loopback.
  WRIT_TLS_ALLOW_PLAINTEXT: "true"
  WRIT_TRUSTED_PROXIES: ${WRIT_SUBNET:-172.29.74}.2/32
  # A stopping node serves on until the balancer's probe has seen that it is not ready.
  WRIT_HEALTH_DRAIN_MS: "5000"

x-writer-settings: &writer-settings
  <<: *settings
  WRIT_KEK_FILE: /etc/writ/kek/kek
  # These two come from your shell or from .env. Without a URL, the archive is off.
  WRIT_ARCHIVE_URL:
  WRIT_ARCHIVE_REGION:
  WRIT_ARCHIVE_CREDENTIALS_FILE: /etc/writ/archive-credentials

x-archive-credentials: &archive-credentials
  type: bind
  source: ${WRIT_ARCHIVE_CREDENTIALS_FILE:-/dev/null}
  target: /etc/writ/archive-credentials
  read_only: true

services:
  # These two services generate a secret at the first start, and exit.
  kek:
    <<: *writ
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile}
    command: [secret, /var/lib/writ/kek]
    network_mode: none
    healthcheck: {disable: true}
    volumes: ["kek:/var/lib/writ"]

  bootstrap-secret:
    <<: *writ
    command: [secret, /var/lib/writ/secret]
    network_mode: none
    healthcheck: {disable: true}
    volumes: ["bootstrap:/var/lib/writ"]

  writer-1:
    <<: *node
    hostname: writer-1
    environment:
      <<: *writer-settings
      WRIT_ADVERTISE_AWS: writer-1:7400
      WRIT_ADVERTISE_GRPC: writer-1:7401
    ports: ["127.0.0.1:7400:7400", "127.0.0.1:7401:7401"]
    volumes:
      - writer-1:/var/lib/writ
      - bootstrap:/etc/writ/bootstrap:ro
      - kek:/etc/writ/kek:ro
      - archive:/var/backups/writ
      - *archive-credentials

  writer-2:
    <<: *node
    hostname: writer-2
    environment:
      <<: *writer-settings
      WRIT_ADVERTISE_AWS: writer-2:7400
      WRIT_ADVERTISE_GRPC: writer-2:7401
    ports: ["127.0.0.1:7410:7400", "127.0.0.1:7411:7401"]
    volumes:
      - writer-2:/var/lib/writ
      - bootstrap:/etc/writ/bootstrap:ro
      - kek:/etc/writ/kek:ro
      - archive:/var/backups/writ
      - *archive-credentials

  writer-3:
    <<: *node
    hostname: writer-3
    environment:
      <<: *writer-settings
      WRIT_ADVERTISE_AWS: writer-3:7400
      WRIT_ADVERTISE_GRPC: writer-3:7401
    ports: ["127.0.0.1:7420:7400", "127.0.0.1:7421:7401"]
    volumes:
      - writer-3:/var/lib/writ
      - bootstrap:/etc/writ/bootstrap:ro
      - kek:/etc/writ/kek:ro
      - archive:/var/backups/writ
      - *archive-credentials

  replica:
    <<: *node
    hostname: replica
    environment:
      <<: *settings
      WRIT_NODE_ROLE: replica
      WRIT_ADVERTISE_AWS: replica:7400
      WRIT_ADVERTISE_GRPC: replica:7401
    ports: ["127.0.0.1:7430:7400", "127.0.0.1:7431:7401"]
    volumes: ["replica:/var/lib/writ", "bootstrap:/etc/writ/bootstrap:ro"]

  balancer:
    <<: *confined
    image: haproxy:lts-alpine
    restart: unless-stopped
    depends_on:
      writer-1: {condition: service_healthy}
      writer-2: {condition: service_healthy}
      writer-3: {condition: service_healthy}
      replica: {condition: service_healthy}
    networks:
      # The nodes trust X-Forwarded-For from this address only.
      default: {ipv4_address: "${WRIT_SUBNET:-172.29.74}.2"}
    ports: ["127.0.0.1:7480:7400", "127.0.0.1:7481:7401"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]

  prometheus:
    <<: *confined
    image: prom/prometheus:v2.53.4
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus:/prometheus

networks:
  default:
    ipam:
      config:
        - subnet: ${WRIT_SUBNET:-172.29.74}.0/24
          gateway: ${WRIT_SUBNET:-172.29.74}.1
          ip_range: ${WRIT_SUBNET:-172.29.74}.128/25

volumes:
  archive:
  kek:
  bootstrap:
  writer-1:
  writer-2:
  writer-3:
  replica:
  prometheus:
