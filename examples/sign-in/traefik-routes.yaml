# The dynamic configuration that traefik.yaml loads.

http:
  routers:
    oauth2-proxy:
      rule: PathPrefix(`/oauth2/`)
      service: oauth2-proxy
    shop:
      rule: PathPrefix(`/`)
      service: shop
      middlewares: [sign-in, add-key, ask-writ, remove-credentials]
  middlewares:
    sign-in:
      forwardAuth:
        address: http://127.0.0.1:4180/
        trustForwardHeader: false
        # Traefik removes the client's own copies, even if the answer lacks the header.
        authResponseHeaders: [X-Auth-Request-User]
    add-key:
      headers:
        customRequestHeaders:
          X-Writ-Gateway-Key: '{{ env "WRIT_GATEWAY_KEY" }}'
    ask-writ:
      forwardAuth:
        address: http://127.0.0.1:7400/v1/forward-auth/shop
        trustForwardHeader: false
        authResponseHeaders: [X-Writ-Principal]
    remove-credentials:
      headers:
        customRequestHeaders:
          X-Writ-Gateway-Key: ""
          # With the client's credential, the shop could act as the client.
          Authorization: ""
          Cookie: ""
  services:
    oauth2-proxy:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:4180
    shop:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:9000
