// Package rawgrpc speaks gRPC for one stream of large messages.
//
// grpc-go cuts messages into HTTP/2 frames of 16 KiB, copies each several times
// and passes it through several goroutines. A connection of this package carries
// one call of one method in one direction, which makes most of that needless:
//
//	caller  preface SETTINGS HEADERS           DATA DATA … DATA(end)  ---->
//	callee  SETTINGS                 HEADERS   WINDOW_UPDATE … HEADERS(status)
//
// [Call.Send] writes a message from the caller's memory, in frames as large as
// the other side admits, and [Request.Read] reads one straight into the memory
// that it is given. Neither allocates, and no goroutine stands between. With TLS,
// [Handshake] makes a connection whose records leave in large writes.
//
// The bytes are those of gRPC over HTTP/2, so either side may be any other
// implementation. A Call marks its connection with a setting that others ignore.
// A server of grpc-go hands marked connections to [Serve] if it has the
// credentials that [Dispatch] makes.
package rawgrpc
