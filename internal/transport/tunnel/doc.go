// Package tunnel connects to workers that cannot accept connections, for example because they are behind NAT or a
// firewall. Workers reach each other through this package. Whatever the route, the caller gets a net.Conn
// and the callee's gRPC server accepts one, so TLS is end to end.
//
// A caller uses the first of three routes that works:
//
//	direct    caller ----TCP-----> callee
//	callback  caller <--Answer---- callee
//	relay     caller -----Open---> leader <--Answer---- callee
//
// Private IP addresses are not unique, so a direct route is used only after [Identify] has confirmed that the right
// worker answers there. Otherwise the caller sends the leader a random ticket, and the leader passes it on through the
// callee's session. The callee then presents the ticket to the caller or, if it cannot reach the caller, to the leader,
// which relays the traffic. Only with a relay does a ring of workers depend on a coordinator.
//
// If the leader has found a worker to be unreachable, the direct attempt gets a shorter timeout but is not skipped.
// Workers behind the same NAT therefore still connect directly, and a wrong verdict costs only seconds.
//
// # Cost
//
// A direct route is a plain TCP connection, and the first one to each worker costs one extra handshake. A tunnel has
// its own TCP connections, takes up to ten round trips to set up, and copies and encrypts its bytes a second time. Each
// hop buffers at most one flow-control window per direction.
package tunnel
