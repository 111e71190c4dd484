"""The messages and service stubs of the gRPC API, which proto/generate.sh generates."""
