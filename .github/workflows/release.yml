# A tag vVERSION becomes a draft of a release. Publish the draft when the workflow ci has passed.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: debian:12
      options: --init
    steps:
      # The archives and the image get the libraries of this container, so it needs all security updates.
      - run: apt-get update && apt-get upgrade -y && apt-get install -y ca-certificates git make
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - name: The tag is the version
        run: |
          grep -F "QUOIN_VERSION \"${GITHUB_REF_NAME#v}\"" src/base/codec/redis_version.h ||
            { echo "$GITHUB_REF_NAME is not QUOIN_VERSION; change the version, and tag that commit."; exit 1; }
      - run: deps/install deb && deps/install image && deps/install dist
      - run: make -j"$(nproc)" deb image dist
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: build/dist
          if-no-files-found: error

  draft:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: dist
      - name: The files work on another distribution
        run: |
          sha256sum --check SHA256SUMS
          tar -xf quoin-*-linux-x86_64.tar.gz -C "$RUNNER_TEMP"
          "$RUNNER_TEMP"/quoin-*/bin/quoin-server --version
          docker load --input quoin-*-image-x86_64.tar
          docker run --rm --entrypoint quoin-server "localhost/quoin:${GITHUB_REF_NAME#v}" --version
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "conf/CHANGELOG.md lists the changes." ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
