# New cores beside old gateways: only the cores change.
image: { repository: images.example.com/zen-fabric }
core: { image: { tag: 0.8.0 } }
gateway: { image: { digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef" } }
