// Package secure controls how the processes of a cluster authenticate each other.
//
// There are exactly two modes:
//
//   - With mutual TLS, every connection uses TLS 1.3, and both sides present a certificate signed by
//     the cluster's own certificate authority (CA). Only browsers and joining machines connect without
//     a certificate. They need a token to use the web UI or to join.
//   - In plain mode, nothing is encrypted. Servers listen only on loopback addresses, unless
//     [Config.Insecure] is set.
//
// # Files
//
// GenerateCA and Issue create the files for mutual TLS in one directory:
//
//	ca.pem        the CA's certificate, which every machine needs
//	ca-key.pem    the CA's private key, which signs certificates; only
//	              coordinators that admit new members need it
//	NAME.pem      the certificate of the process NAME, valid for its hosts
//	NAME-key.pem  the private key of that process
//
// # Roles
//
// A certificate without a [Role] gives access to the whole cluster, both as a server and as a client. A user's
// certificate has a role, and only allows calls to coordinators, which check that role.
//
// An [Authority] signs and renews certificates for private keys that never leave their owners (see package join). A
// worker that joins this way gets the role [Worker] and a certificate without a network address. Only clients
// configured with [Config.ToWorkers] accept such a certificate from a server.
//
// A temporary cluster on one machine has no CA. Its nodes and its owner share a single self-signed key, created by
// [Private]. If a temporary cluster spans several machines, each of them derives the same CA from a shared secret with
// [FromSecret].
//
// # Revocation
//
// Coordinators and workers keep a [RevocationList]. They reject revoked certificates during the handshake, both as
// servers and as clients, and they close open connections whose peer has been revoked.
package secure
