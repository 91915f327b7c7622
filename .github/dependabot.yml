version: 2

updates:
  # Covers the workspace `tooling` too.
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    groups:
      tracing:
        patterns: ['@opentelemetry/*']
      others:
        patterns: ['*']
        exclude-patterns: ['@opentelemetry/*']
        update-types: [minor, patch]
    ignore:
      # Its binary is patched (docs/decisions/dependencies.md).
      - dependency-name: wasmoon-lua5.1
      # Version 3 of the SDK reads no OTEL_* variables (docs/decisions/dependencies.md).
      - dependency-name: '@opentelemetry/*'
        update-types: ['version-update:semver-major']

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/*]
    schedule:
      interval: weekly
    groups:
      actions:
        patterns: ['*']
