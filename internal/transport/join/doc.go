// Package join lets a worker or user join a cluster with a token, and renews the resulting certificate.
//
// A token contains a secret and the fingerprint of the cluster's certificate authority (CA), so each side can
// authenticate the other:
//
//	newcomer                                          any coordinator
//	   | ---- TLS, without a certificate ------------------> |
//	   | <--- its certificate, and the CA's ---------------- |
//	   |      the CA must match the token's fingerprint      |
//	   | ---- the token's secret, a new public key --------> |  the leader checks the hash of the
//	   | <--- certificate, CAs, coordinator addresses ------ |  secret, picks a name, and signs
//
// The result is an [Identity], a directory that holds the files for mutual TLS and the addresses of the coordinators.
// The token is not needed after that. The private key never leaves the directory.
package join
