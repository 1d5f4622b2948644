name: release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: read
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write # for the release
      packages: write # for the image
      id-token: write # for a signature without a key
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # the version comes from the tag
      - run: make release
      - run: test/tool/release/formula.sh "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" "$GITHUB_REF_NAME" <bin/release/SHA256SUMS >bin/release/ha-install.rb
      - run: make sign
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes bin/release/*
        env:
          GH_TOKEN: ${{ github.token }}
      - name: make image, and push it
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:$GITHUB_REF_NAME
          make image IMAGE="$image"
          buildah login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$TOKEN"
          buildah manifest push --all "$image" "docker://$image"
        env:
          TOKEN: ${{ github.token }}
