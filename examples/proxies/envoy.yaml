# Envoy asks Writ about each request to the shop. Copy ca.pem from a node's data directory first.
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
                        - match: {prefix: /}
                          route: {cluster: shop}
                          # With the client's credential, the shop could act as the client.
                          request_headers_to_remove: [authorization, x-amz-security-token]
                      typed_per_filter_config:
                        envoy.filters.http.ext_authz:
                          "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute
                          check_settings:
                            context_extensions: {writ_service: shop}
                http_filters:
                  - name: envoy.filters.http.ext_authz
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
                      transport_api_version: V3
                      failure_mode_allow: false
                      status_on_error: {code: ServiceUnavailable}
                      encode_raw_headers: true
                      # Lets Writ compare the body with its signature. A larger body must be unsigned.
                      with_request_body:
                        {max_request_bytes: 1048576, allow_partial_message: true, pack_as_bytes: true}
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
