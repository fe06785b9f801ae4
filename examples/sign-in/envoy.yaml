# Envoy asks oauth2-proxy for the user of each request, and then asks Writ about that user.
# Copy ca.pem from a node's data directory first.
#
#   WRIT_GATEWAY_KEY=... envoy -c envoy.yaml

static_resources:
  listeners:
    - address:
        socket_address: {address: 127.0.0.1, port_value: 8080}
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: shop
                # Without this, Envoy trusts the client's X-Forwarded-For and X-Forwarded-Proto.
                use_remote_address: true
                route_config:
                  virtual_hosts:
                    - name: shop
                      domains: ["*"]
                      routes:
                        - match: {prefix: /oauth2/}
                          route: {cluster: oauth2-proxy}
                          typed_per_filter_config:
                            sign-in: &skip
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute
                              disabled: true
                            ask-writ: *skip
                        - match: {prefix: /}
                          route: {cluster: shop}
                          # With the client's credential, the shop could act as the client.
                          request_headers_to_remove: [authorization, cookie]
                      typed_per_filter_config:
                        ask-writ:
                          "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute
                          check_settings:
                            context_extensions: {writ_service: shop}
                http_filters:
                  - name: remove-user
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
                      mutations:
                        request_mutations:
                          - remove: x-auth-request-user
                  - name: sign-in
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
                      transport_api_version: V3
                      failure_mode_allow: false
                      status_on_error: {code: ServiceUnavailable}
                      allowed_headers:
                        patterns: [{exact: cookie}]
                      http_service:
                        server_uri: {uri: "http://127.0.0.1:4180", cluster: oauth2-proxy, timeout: 10s}
                        # Without a prefix, oauth2-proxy would answer 200 to its own paths, such as /ping.
                        path_prefix: /session
                        authorization_request:
                          headers_to_add:
                            - {key: x-forwarded-uri, value: "%REQ(:path)%"}
                        authorization_response:
                          allowed_upstream_headers:
                            patterns: [{exact: x-auth-request-user}]
                  - name: ask-writ
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
                      transport_api_version: V3
                      failure_mode_allow: false
                      status_on_error: {code: ServiceUnavailable}
                      encode_raw_headers: true
                      grpc_service:
                        envoy_grpc: {cluster_name: writ}
                        timeout: 10s
                        initial_metadata:
                          - {key: authorization, value: "Bearer %ENVIRONMENT(WRIT_GATEWAY_KEY)%"}
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
    - name: shop
      load_assignment:
        cluster_name: shop
        endpoints:
          - lb_endpoints:
              - endpoint:
                  address:
                    socket_address: {address: 127.0.0.1, port_value: 9000}
    - name: oauth2-proxy
      load_assignment:
        cluster_name: oauth2-proxy
        endpoints:
          - lb_endpoints:
              - endpoint:
                  address:
                    socket_address: {address: 127.0.0.1, port_value: 4180}
    - name: writ
      load_assignment:
        cluster_name: writ
        endpoints:
          - lb_endpoints:
              - endpoint:
                  address:
                    socket_address: {address: 127.0.0.1, port_value: 7401}
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config: {http2_protocol_options: {}}
      transport_socket:
        name: envoy.transport_sockets.tls
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
          common_tls_context:
            alpn_protocols: [h2]
            tls_params: {tls_maximum_protocol_version: TLSv1_3}
            validation_context:
              trusted_ca: {filename: ca.pem}
              # Every node's certificate has this name.
              match_typed_subject_alt_names:
                - {san_type: DNS, matcher: {exact: writ}}
