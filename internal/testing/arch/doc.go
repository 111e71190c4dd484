// Package arch holds the rules of the source tree as tests; it has no code of
// its own. docs/packages.md lists the packages and the rules.
//
//	imports  which package may import which, and where gRPC and Raft appear
//	purity   packages that read no clock, start no goroutine and do no I/O
//	docs     every package and every exported name is documented
//	size     files stay short enough to be read at once
//	fused    sums round alike on arm64 and amd64
package arch
