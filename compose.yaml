# Three nodes, each with a volume of its own: `make docker-up`, then http://127.0.0.1:9001 to 9003.
# Sentinel clients use the ports 26379 to 26381.
# A fourth joins them while they run: `docker compose --profile more up -d` (docs/operations/membership.md).
name: mini-dynamo

x-node: &node # Only n1 builds the image: Compose fails if several services build one tag at once.
  image: mini-dynamo
  pull_policy: never
  init: true
  restart: unless-stopped
  # Long enough to answer what is under way and close the log.
  stop_grace_period: 30s

x-health: &health # A machine that is busy may take its time to start the process that asks.
  interval: 5s
  timeout: 10s
  retries: 3
  start_period: 30s

# The nodes have no users and no TLS. Only they are in this project's network, and their ports are published only on 127.0.0.1.
x-trusted: &trusted
  MINI_DYNAMO_TRUSTED_NETWORK: 'true'

services:
  n1:
    <<: *node
    build: .
    hostname: n1
    command:
      ['serve', '--id', 'n1', '--config', 'nodes.docker.json', '--listen', ':9001', '--data-dir', '/data']
    environment: { MINI_DYNAMO_SENTINEL_LISTEN: ':26379', <<: *trusted }
    ports: ['127.0.0.1:9001:9001', '127.0.0.1:26379:26379']
    volumes: ['n1:/data']
    healthcheck:
      <<: *health
      test: ['CMD', 'node', 'bin/mini-dynamo.mjs', 'health', '--addr', '127.0.0.1:9001']

  n2:
    <<: *node
    hostname: n2
    command:
      ['serve', '--id', 'n2', '--config', 'nodes.docker.json', '--listen', ':9002', '--data-dir', '/data']
    environment: { MINI_DYNAMO_SENTINEL_LISTEN: ':26380', <<: *trusted }
    ports: ['127.0.0.1:9002:9002', '127.0.0.1:26380:26380']
    volumes: ['n2:/data']
    healthcheck:
      <<: *health
      test: ['CMD', 'node', 'bin/mini-dynamo.mjs', 'health', '--addr', '127.0.0.1:9002']

  n3:
    <<: *node
    hostname: n3
    command:
      ['serve', '--id', 'n3', '--config', 'nodes.docker.json', '--listen', ':9003', '--data-dir', '/data']
    environment: { MINI_DYNAMO_SENTINEL_LISTEN: ':26381', <<: *trusted }
    ports: ['127.0.0.1:9003:9003', '127.0.0.1:26381:26381']
    volumes: ['n3:/data']
    healthcheck:
      <<: *health
      test: ['CMD', 'node', 'bin/mini-dynamo.mjs', 'health', '--addr', '127.0.0.1:9003']

  n4:
    <<: *node
    profiles: ['more']
    hostname: n4
    command:
      [
        'serve',
        '--id',
        'n4',
        '--listen',
        ':9004',
        '--addr',
        'n4:9004',
        '--join',
        'n1:9001',
        '--data-dir',
        '/data',
      ]
    environment: { MINI_DYNAMO_SENTINEL_LISTEN: ':26382', <<: *trusted }
    ports: ['127.0.0.1:9004:9004', '127.0.0.1:26382:26382']
    volumes: ['n4:/data']
    healthcheck:
      <<: *health
      test: ['CMD', 'node', 'bin/mini-dynamo.mjs', 'health', '--addr', '127.0.0.1:9004']

volumes:
  n1:
  n2:
  n3:
  n4:
