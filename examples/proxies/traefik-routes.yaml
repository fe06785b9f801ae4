# The dynamic configuration that traefik.yaml loads.

http:
  routers:
    shop:
      rule: PathPrefix(`/`)
      service: shop
      # forwardAuth cannot add a header to its own request only. The last step keeps the key from
      # the backend.
      middlewares: [add-key, ask-writ, remove-credentials]
    # A signature covers the body, unless the client says otherwise. Writ must then get the body too.
    signed:
      rule: >-
        (HeaderRegexp(`Authorization`, `^AWS4-`) || QueryRegexp(`X-Amz-Signature`, `.`))
        && !Header(`X-Amz-Content-Sha256`, `UNSIGNED-PAYLOAD`)
      service: shop
      middlewares: [add-key, ask-writ-with-body, remove-credentials]
  middlewares:
    add-key:
      headers:
        customRequestHeaders:
          X-Writ-Gateway-Key: '{{ env "WRIT_GATEWAY_KEY" }}'
          # A load balancer passes these on from its client, which could then choose the checked request.
          X-Forwarded-Host: ""
          X-Forwarded-Method: ""
          X-Forwarded-Uri: ""
          X-Forwarded-Content-Length: ""
    ask-writ:
      forwardAuth:
        address: http://127.0.0.1:7400/v1/forward-auth/shop
        trustForwardHeader: true
        authResponseHeaders: [X-Writ-Principal]
    ask-writ-with-body:
      forwardAuth:
        address: http://127.0.0.1:7400/v1/forward-auth/with-body/shop
        forwardBody: true
        maxBodySize: 1048576
        trustForwardHeader: true
        authResponseHeaders: [X-Writ-Principal]
    remove-credentials:
      headers:
        customRequestHeaders:
          X-Writ-Gateway-Key: ""
          # With the client's credential, the shop could act as the client.
          Authorization: ""
          X-Amz-Security-Token: ""
  services:
    shop:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:9000
