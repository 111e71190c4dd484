// Package tunnel connects to workers that accept no connections, as behind NAT or a firewall. Whatever the
// route, the caller gets a net.Conn and the callee's gRPC server accepts one, so TLS is end to end.
//
// A caller takes the first of three routes that works:
//
//	direct    caller ----TCP-----> callee
//	callback  caller <--Answer---- callee
//	relay     caller -----Open---> leader <--Answer---- callee
//
// A direct route counts once Identify has shown that the right worker answers, because private addresses are not
// unique. Otherwise the caller sends the leader a random ticket, the leader passes it on in the callee's session,
// and the callee answers at the caller or, failing that, at the leader.
//
// The leader's verdict that a worker is unreachable only shortens these attempts. So workers behind the same NAT
// connect directly, and a wrong verdict costs seconds.
//
// # Cost
//
// A direct route is a plain TCP connection; the first one to a worker costs one more handshake. A tunnel has TCP
// connections of its own, takes up to ten round trips to set up, and copies and encrypts its bytes a second time.
// Each hop buffers at most one flow-control window per direction.
package tunnel
