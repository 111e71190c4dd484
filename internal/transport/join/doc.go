// Package join gets a worker or user into a cluster with a token, and keeps the certificate fresh.
//
//	newcomer                                          any coordinator
//	   | ---- TLS, without a certificate ------------------> |
//	   | <--- its certificate, and the authority's --------- |
//	   |      the authority must be the one in the token     |
//	   | ---- the token's secret, a new public key --------> |  the leader checks the hash of the
//	   | <--- certificate, authorities, coordinators ------- |  secret, picks a name, and signs
//
// The result is an Identity: a directory with the files for mutual TLS, and the addresses of the
// coordinators. From then on the token is not needed. The private key never leaves the directory.
package join
