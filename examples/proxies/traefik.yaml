# Traefik asks Writ about each request to the shop.
#
#   WRIT_GATEWAY_KEY=... traefik --configFile traefik.yaml

global:
  checkNewVersion: false
  sendAnonymousUsage: false
entryPoints:
  web:
    address: 127.0.0.1:8080
    forwardedHeaders:
      # Your load balancers, as in Writ's trusted_proxies. Leave the list empty if you have none.
      trustedIPs: [127.0.0.2]
providers:
  file:
    filename: traefik-routes.yaml
