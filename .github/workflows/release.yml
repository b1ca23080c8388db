# Builds the packages of a tag vX.Y.Z, and publishes them as a release and as two images. CONTRIBUTING.md has the steps.
name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions: {}

jobs:
  # This job runs the build scripts of dependencies, so it can't write to the repository.
  build:
    runs-on: ubuntu-24.04
    # Debian 12, on which the packages are tested, with the `rust-version` of Cargo.toml.
    container: rust:1.100-bookworm
    timeout-minutes: 180
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Check the version, and write the release notes
        run: |
          mkdir -p target
          scripts/release-notes "$GITHUB_REF_NAME" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" > target/notes.md
      - name: Build the packages, the command reference and SHA256SUMS
        # The checkout belongs to another user than the container's.
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          cargo fetch --locked
          scripts/cross fetch --locked
          make package
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: |
            target/notes.md
            target/package/
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "Suture ${GITHUB_REF_NAME#v}" --notes-file notes.md package/*

  images:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Build and push the images
        env:
          TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v} owner=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}
          build() { buildah build --file deploy/Containerfile --build-arg "VERSION=$version" "$@" package; }
          build --manifest suture --platform linux/amd64
          build --manifest suture --platform linux/arm64 --build-arg CPU=aarch64
          build --manifest suture-builder --target builder
          buildah login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<< "$TOKEN"
          for image in suture suture-builder; do buildah manifest push --all "$image" "docker://$owner/$image:$version"; done
