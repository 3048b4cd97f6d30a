version: v2
plugins:
  - local: [go, run, google.golang.org/protobuf/cmd/protoc-gen-go] # the version in go.mod
    out: .
    # In place of option go_package, so that the generated file does not depend on this module's path.
    opt: [paths=source_relative, Mshopv1/order.proto=./shopv1]
