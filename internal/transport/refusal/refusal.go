// Package refusal tells why a call to a coordinator was refused, so that callers need not read error messages.
//
// Our own refusals carry a status detail. A failure of TLS has no such code, because gRPC turns it into a status that
// keeps only its text. This package is the one place that reads those texts.
package refusal

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/oldtext"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Cause is the reason why a TLS connection has failed.
type Cause int

const (
	// None means that the error is not a failure of TLS.
	None Cause = iota
	// BadCertificate means that the server refuses the client's certificate, for example because it was revoked.
	BadCertificate
	// Busy means that the server has too many handshakes in progress.
	Busy
	// OtherAlert means that the server has ended the handshake for another reason.
	OtherAlert
	// WrongTime means that the server's certificate is not valid according to the local clock.
	WrongTime
	// ServerWantsTLS means that the server has closed the connection without a word, as it does if the client does not
	// use TLS.
	ServerWantsTLS
	// ServerLacksTLS means that the client uses TLS, but the server does not.
	ServerLacksTLS
	// Untrusted means that the handshake has failed in another way, such as with a certificate of another cluster.
	Untrusted
)

// These are the numbers of two alerts in RFC 8446.
const (
	badCertificate tls.AlertError = 42
	internalError  tls.AlertError = 80
)

// OfTLS returns the reason why the connection for a gRPC call has failed.
func OfTLS(err error) Cause {
	const remote = "remote error: "

	switch text := err.Error(); {
	case strings.Contains(text, remote+badCertificate.Error()):
		return BadCertificate
	case strings.Contains(text, remote+internalError.Error()):
		return Busy
	case strings.Contains(text, remote+"tls:"):
		return OtherAlert
	case strings.Contains(text, "certificate has expired or is not yet valid"):
		return WrongTime
	case strings.Contains(text, "error reading server preface"):
		return ServerWantsTLS
	case strings.Contains(text, "does not look like a TLS handshake"):
		return ServerLacksTLS
	case strings.Contains(text, "authentication handshake failed"):
		return Untrusted
	}
	return None
}

// IsAlert reports whether the server has ended the handshake.
func (c Cause) IsAlert() bool { return c == BadCertificate || c == Busy || c == OtherAlert }

// OtherCluster returns the error with which a coordinator refuses a member of another cluster. The message has the
// prefix that clients of release 0.12 look for.
func OtherCluster(format string, args ...any) error {
	s := status.New(codes.Unavailable, oldtext.OtherCluster+fmt.Sprintf(format, args...))
	detailed, _ := s.WithDetails(&pb.OtherCluster{}) // After an error, detailed is nil, and the plain status is returned.
	return cmp.Or(detailed, s).Err()
}

// IsOtherCluster reports whether a coordinator has refused the caller as a member of another cluster, and returns the
// coordinator's explanation. A coordinator of release 0.12 sends only the prefix, and not the detail.
func IsOtherCluster(err error) (why string, ok bool) {
	s := status.Convert(err)
	why, hasPrefix := oldtext.CutOtherCluster(s.Message())
	return why, hasPrefix || slices.ContainsFunc(s.Details(), func(detail any) bool {
		_, ok := detail.(*pb.OtherCluster)
		return ok
	})
}
