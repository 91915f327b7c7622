# Three nodes, each with a volume of its own: `make docker-up`, then http://127.0.0.1:9001 to 9003.
# A fourth joins them while they run: `docker compose --profile more up -d` (docs/operations/membership.md).
name: mini-dynamo

x-node: &node
  image: mini-dynamo
  build: .
  init: true
  restart: unless-stopped
  # Long enough to answer what is under way and close the log.
  stop_grace_period: 30s

x-health: &health # A machine that is busy may take its time to start the process that asks.
  interval: 5s
  timeout: 10s
  retries: 3
  start_period: 30s

services:
  n1:
    <<: *node
    hostname: n1
    command:
      [
        'serve',
        '--id',
        'n1',
        '--config',
        'nodes.docker.json',
        '--listen',
        '0.0.0.0:9001',
        '--data-dir',
        '/data',
      ]
    ports: ['127.0.0.1:9001:9001']
    volumes: ['n1:/data']
    healthcheck:
      <<: *health
      test: ['CMD', 'node', 'bin/mini-dynamo.mjs', 'health', '--addr', '127.0.0.1:9001']

  n2:
    <<: *node
    hostname: n2
    command:
      [
        'serve',
        '--id',
        'n2',
        '--config',
        'nodes.docker.json',
        '--listen',
        '0.0.0.0:9002',
        '--data-dir',
        '/data',
      ]
    ports: ['127.0.0.1:9002:9002']
    volumes: ['n2:/data']
    healthcheck:
      <<: *health
      test: ['CMD', 'node', 'bin/mini-dynamo.mjs', 'health', '--addr', '127.0.0.1:9002']

  n3:
    <<: *node
    hostname: n3
    command:
      [
        'serve',
        '--id',
        'n3',
        '--config',
        'nodes.docker.json',
        '--listen',
        '0.0.0.0:9003',
        '--data-dir',
        '/data',
      ]
    ports: ['127.0.0.1:9003:9003']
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
        '0.0.0.0:9004',
        '--addr',
        'n4:9004',
        '--join',
        'n1:9001',
        '--data-dir',
        '/data',
      ]
    ports: ['127.0.0.1:9004:9004']
    volumes: ['n4:/data']
    healthcheck:
      <<: *health
      test: ['CMD', 'node', 'bin/mini-dynamo.mjs', 'health', '--addr', '127.0.0.1:9004']

volumes:
  n1:
  n2:
  n3:
  n4:
