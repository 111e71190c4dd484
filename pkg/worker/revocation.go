package worker

import (
	"net/http"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// revoke adds the certificate revocations that the leader has sent to this worker's revocation list.
func (w *worker) revoke(revocations []*pb.Revocation) {
	var all []secure.Revocation
	for _, r := range revocations {
		all = append(all, secure.Revocation{Name: r.Name, At: r.At.AsTime(), KeepSerial: r.KeepSerial})
	}
	if err := w.revoked.Add(all); err != nil {
		w.config.Log.Warn("could not save the list of revoked certificates", zap.Error(err))
	}
}

// refuseRevoked refuses requests on connections whose certificate was revoked after the handshake.
func (w *worker) refuseRevoked(next http.Handler) http.Handler {
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.TLS != nil {
			if err := w.revoked.Check(r.TLS.VerifiedChains); err != nil {
				// Close the connection, so that the client can present a new certificate when it reconnects.
				out.Header().Set("Connection", "close")
				http.Error(out, err.Error(), http.StatusForbidden)
				return
			}
		}
		next.ServeHTTP(out, r)
	})
}
