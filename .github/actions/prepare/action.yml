name: prepare
description: Installs Node, Python, the packages, and the programs that the tests need.

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version-file: .nvmrc
        cache: npm
    - run: make install
      shell: bash
    # Some programs come from conda-forge.
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # actions/setup-python has no build for the Debian container of the nightly workflow. The environment's other programs stay off the PATH.
    - run: |
        micromamba create --yes --quiet --prefix "$RUNNER_TEMP/python" --override-channels --channel conda-forge "python=$(cat .python-version)"
        mkdir "$RUNNER_TEMP/python-bin"
        ln -s "$RUNNER_TEMP/python/bin/python3" "$RUNNER_TEMP/python-bin/"
        echo "$RUNNER_TEMP/python-bin" >> "$GITHUB_PATH"
      shell: bash
    # In CI a test fails if its program is missing.
    - run: sudo env "PATH=$PATH" node scripts/test/install-test-tools.mjs
      shell: bash
    # Fault tests create network namespaces and attach strace to nodes. Ubuntu allows neither by default, except to root.
    - run: sudo sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0 kernel.yama.ptrace_scope=0
      shell: bash
