// Package secure controls how the processes of a cluster authenticate each other.
//
// There are two modes, and nothing between them:
//
//	mutual TLS  every connection is TLS 1.3 and both sides show a certificate
//	            signed by the cluster's own authority (CA); only browsers and
//	            newcomers go without, and need a token for the web UI or to join
//	plain       no encryption; servers listen on loopback addresses only,
//	            unless Insecure is set
//
// # Files
//
// GenerateCA and Issue create the files for mutual TLS in one directory:
//
//	ca.pem        the authority's certificate, which every machine needs
//	ca-key.pem    the authority's private key, which signs certificates; only
//	              coordinators that admit newcomers need it
//	NAME.pem      the certificate of the process NAME, valid for its hosts
//	NAME-key.pem  the private key of that process
//
// A certificate gives access to the whole cluster, as server and as client, unless it
// names a role: those of users only let them call coordinators, which check the role.
//
// An Authority signs certificates for keys that their owners keep, and renews them (see package
// join). Those of workers have the role Worker and name no address, so they pass for a server only
// with clients that ask for ToWorkers.
//
// A temporary cluster on one machine has no authority: its nodes and its owner share the one key of Private.
// On several machines, each derives the same authority from a shared secret with FromSecret.
//
// # Revocation
//
// Coordinators and workers have a RevocationList. They refuse revoked certificates in
// the handshake, as server and as client, and close the connections that are open.
package secure
