// Package rawgrpc is a minimal gRPC implementation for a single one-way stream of large messages.
//
// grpc-go splits messages into HTTP/2 frames of 16 KiB, copies each frame several times, and passes it through several
// goroutines. A connection of this package carries just one call of one method, with data flowing in one direction,
// which makes most of that work unnecessary:
//
//	client  preface SETTINGS HEADERS           DATA DATA … DATA(end)  ---->
//	server  SETTINGS                 HEADERS   WINDOW_UPDATE … HEADERS(status)
//
// [Call.Send] writes a message directly from the caller's memory, in frames as large as the peer allows. [Request.Read]
// reads a message directly into the buffer that it is given. Neither allocates or involves another goroutine. With TLS,
// [Handshake] creates a connection that batches many TLS records into each write.
//
// The wire format is standard gRPC over HTTP/2, so either side may be any other implementation. A Call marks its
// connection with an HTTP/2 setting that other implementations ignore. A grpc-go server that uses the credentials from
// [Dispatch] hands marked connections over to [Serve].
package rawgrpc
