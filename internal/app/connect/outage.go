package connect

import (
	"errors"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
)

// reportOutage implements client.Config.OnOutage. The Python package passes these lines on by their first words.
func (s *Session) reportOutage(cause error) {
	if cause == nil {
		fmt.Fprintln(s.log(), "lockstep: the cluster answers again")
		return
	}

	if display.IsTerminal(s.log()) {
		fmt.Fprintln(s.log()) // after the progress bar
	}
	fmt.Fprintln(s.log(), "lockstep: waiting for the cluster to return:", display.OneLine(cause.Error()))
}

// followedError is the error of a client that has given up on a job or a search.
type followedError interface {
	error
	Followed() (id string)
}

// lostHint says how to get back to what a client has followed until an outage, or returns "".
func lostHint(err error) string {
	lost, ok := errors.AsType[followedError](err)
	if !ok || strings.Contains(err.Error(), "tls: ") {
		return ""
	}

	limit := "--reconnect-timeout sets how long to wait"
	if usererr.HasHint(err) { // the caller knows the way back
		return limit
	}
	return fmt.Sprintf("%s is not cancelled: once the cluster is back, `lockstep watch %[1]s` follows it and `lockstep download %[1]s` fetches its model;\n  %s",
		lost.Followed(), limit)
}
