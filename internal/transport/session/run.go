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
	"github.com/lockstep-ml/lockstep/internal/transport/refusal"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// withoutDigits returns an error's text with all digits removed. Repeats of the same error then compare equal, even if
// they contain different ports or times.
func withoutDigits(err error) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}, err.Error())
}

// Run keeps the worker connected to the leader, reconnecting as needed. It returns when ctx ends, when a graceful
// shutdown is requested through Session.Finish, or when a coordinator refuses the worker permanently.
func (s *Session) Run(ctx context.Context) error {
	var hint string
	// logged maps each address to the last error logged for it, so that repeats are not logged.
	logged := map[string]string{}
	pause, open := backoff{first: backoffMin, limit: backoffMax}, conns{}
	defer open.close()
	silent := silentCoordinators{}
	for i := 0; ; i++ {
		address, hinted := s.Coordinators[i%len(s.Coordinators)], hint != ""
		if hinted {
			address, hint = hint, ""
		}
		welcomed, err := s.runAndReconnect(ctx, address, open)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case s.finished():
			return nil
		case !welcomed && isPermanent(err):
			return fmt.Errorf("coordinator at %s: %s", address, status.Convert(err).Message())
		}

		silent.record(address, welcomed, err)
		leader := notLeader(err).GetLeaderAddress()
		switch {
		case welcomed:
			pause = backoff{first: min(max(backoffMin, s.spread/8), backoffMax), limit: min(max(backoffMax, s.spread/2), MaxBusyBackoff)}
			clear(logged)
			s.Log.Warn("lost the connection to the coordinator; reconnecting", zap.String("coordinator", address), zap.Error(err))
			if hinted && s.Coordinators[(i+1)%len(s.Coordinators)] == address {
				// Skip the address of the leader that was just lost. If its machine is gone, a second attempt could
				// take longer than a new leader waits for this worker.
				i++
			}
		case leader == "" && logged[address] != withoutDigits(err):
			logged[address] = withoutDigits(err)
			s.Log.Warn("cannot connect to the cluster; will keep trying"+s.remedy(err), zap.String("coordinator", address), zap.Error(err))
		}
		if leader != "" && leader != address && !hinted {
			hint = leader
			continue
		}
		if notLeader(err) != nil && leader == "" {
			// The coordinator knows of no leader, so an election may be under way. If a coordinator that the worker skips
			// here returns and wins, the other voters redirect the worker to it.
			i = silent.skip(s.Coordinators, i+1) - 1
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

// runAndReconnect runs a session with one coordinator. In a large cluster, it also paces the reconnection after the
// session ends.
//
// It may be that only this worker's connection broke, so the worker first retries the same leader almost immediately.
// If that fails, all workers have probably lost the leader. Each worker then waits for a random time, so that they do
// not all reconnect at once.
func (s *Session) runAndReconnect(ctx context.Context, address string, open conns) (welcomed bool, err error) {
	welcomed, err = s.attemptWhileBusy(ctx, address, open, s.Timeout)
	for back := welcomed; back && s.spread > 0 && ctx.Err() == nil && !s.finished(); {
		back = false
		if notLeader(err) == nil && ctxtime.Sleep(ctx, rand.N(backoffMin)) == nil {
			// Use a short timeout, because the leader's machine may be gone.
			back, err = s.attemptWhileBusy(ctx, address, open, min(s.Timeout, reconnectTime))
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

// attemptWhileBusy runs a session with one coordinator, and retries with backoff while that coordinator is too busy to
// admit the worker. Switching to another coordinator would only cost an extra handshake.
func (s *Session) attemptWhileBusy(ctx context.Context, address string, open conns, timeout time.Duration) (welcomed bool, err error) {
	pause := backoff{first: backoffMax, limit: MaxBusyBackoff}
	for n := 1; ; n++ {
		if s.hung() {
			return false, errors.New("this worker has stopped making progress; it will reconnect to the " +
				"cluster by itself once it makes progress again")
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

// remedy returns advice to append to the log message for a connection error, or "" if there is none.
func (s *Session) remedy(err error) string {
	switch cause := refusal.OfTLS(err); {
	case cause == refusal.WrongTime:
		return ". A certificate is not valid at this time: " + secure.CheckClocks
	case !s.Joined:
		return ""
	case status.Code(err) == codes.AlreadyExists:
		return ". If this machine is a clone of that worker, it needs a certificate of its own: delete the folder identity in its --data-dir " +
			"(`lockstep leave worker`), and join with a token"
	case cause == refusal.BadCertificate:
		return ". The certificate may have been revoked: get a new token from an administrator, and restart with --token"
	}
	return ". If the cluster has a new address, restart with `lockstep join NEW:PORT` or --coordinators; that needs no token"
}
