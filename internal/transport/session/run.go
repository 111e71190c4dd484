package session

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
	"unicode"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// withoutDigits returns an error's text without its digits: a port or the time may differ each time.
func withoutDigits(err error) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}, err.Error())
}

// Run keeps a session until ctx ends or a coordinator refuses this worker for good.
func (s *Session) Run(ctx context.Context) error {
	var hint string
	logged := map[string]string{} // address -> the last logged reason why there is no session
	pause, open := backoff{first: backoffMin, limit: backoffMax}, conns{}
	defer open.close()
	for i := 0; ; i++ {
		address, hinted := s.Coordinators[i%len(s.Coordinators)], hint != ""
		if hinted {
			address, hint = hint, ""
		}
		welcomed, err := s.stay(ctx, address, open)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case s.finished():
			return nil
		case !welcomed && final(err):
			return fmt.Errorf("coordinator at %s: %s", address, status.Convert(err).Message())
		}
		leader := notLeader(err).GetLeaderAddress()
		switch {
		case welcomed:
			pause = backoff{first: min(max(backoffMin, s.spread/8), backoffMax), limit: min(max(backoffMax, s.spread/2), MaxBusyBackoff)}
			clear(logged)
			s.Log.Warn("session ended", zap.String("coordinator", address), zap.Error(err))
			if hinted && s.Coordinators[(i+1)%len(s.Coordinators)] == address {
				i++ // if its machine is gone, a new leader may not wait for as long as another attempt takes
			}
		case leader == "" && logged[address] != withoutDigits(err):
			logged[address] = withoutDigits(err)
			s.Log.Warn("no session; will keep trying"+s.remedy(err), zap.String("coordinator", address), zap.Error(err))
		}
		if leader != "" && leader != address && !hinted {
			hint = leader
			continue
		}
		if err := ctxtime.Sleep(ctx, pause.next()); err != nil {
			return err
		}
	}
}

func (s *Session) finished() bool {
	select {
	case <-s.Finish:
		return true
	default:
		return false
	}
}

// stay is queue, and in a large cluster also handles the end of the session. It may be only this worker's connection
// that broke, so it calls the same leader again at once. If that fails, all workers have lost it, and each waits for a random time.
func (s *Session) stay(ctx context.Context, address string, open conns) (welcomed bool, err error) {
	welcomed, err = s.queue(ctx, address, open, s.Timeout)
	for back := welcomed; back && s.spread > 0 && ctx.Err() == nil && !s.finished(); {
		if back = false; notLeader(err) == nil && ctxtime.Sleep(ctx, rand.N(backoffMin)) == nil {
			back, err = s.queue(ctx, address, open, min(s.Timeout, reconnectTime)) // its machine may be gone
		}
		if !back {
			select {
			case <-time.After(rand.N(s.spread)):
			case <-s.Finish:
			case <-ctx.Done():
			}
		}
	}
	return welcomed, err
}

// queue is attempt, but stays with a coordinator that is busy: any other would only cost a further handshake.
func (s *Session) queue(ctx context.Context, address string, open conns, timeout time.Duration) (welcomed bool, err error) {
	pause := backoff{first: backoffMax, limit: MaxBusyBackoff}
	for n := 1; ; n++ {
		if s.hung() {
			return false, errors.New("this worker's work hangs")
		}
		conn, err := open.take(address, s.Dial)
		if err != nil {
			return false, fmt.Errorf("coordinator address %q: %w", address, err)
		}
		welcomed, err = s.attempt(ctx, conn, address, timeout, open.close)
		open.put(address, conn, err)
		if welcomed || !busy(err) || n == maxBusyAttempts || s.finished() || ctxtime.Sleep(ctx, pause.next()) != nil {
			return welcomed, err
		}
	}
}

// remedy returns a sentence that says what to do if err lasts, or "". gRPC keeps only the text of errors of TLS.
func (s *Session) remedy(err error) string {
	switch text := err.Error(); {
	case strings.Contains(text, secure.NotYetValid):
		return ". A certificate is not valid at this time: " + secure.CheckClocks
	case !s.Joined:
		return ""
	case status.Code(err) == codes.AlreadyExists:
		return ". If this machine is a copy of that one, it needs a certificate of its own: delete the folder identity in its --data-dir " +
			"(`lockstep leave worker`), and join with a token"
	case strings.Contains(text, "tls: bad certificate"):
		return ". The certificate may have been revoked: get a new token from an administrator, and restart with --token"
	}
	return ". If the cluster has a new address, restart with `lockstep join NEW:PORT` or --coordinators; that needs no token"
}
