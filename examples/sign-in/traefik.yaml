# Traefik asks oauth2-proxy for the user of each request, and then asks Writ about that user.
#
#   WRIT_GATEWAY_KEY=... traefik --configFile traefik.yaml

global:
  checkNewVersion: false
  sendAnonymousUsage: false
entryPoints:
  web:
    address: 127.0.0.1:8080
providers:
  file:
    filename: traefik-routes.yaml
