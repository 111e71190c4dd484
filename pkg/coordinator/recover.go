package coordinator

import (
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
)

// Survivor describes the coordinator that remains as the group's only member after [ForgetOthers].
type Survivor struct {
	Jobs int       // the number of unarchived jobs in its state
	Last time.Time // when it last received a log entry; zero if unknown
}

// ForgetOthers recovers from the permanent loss of a quorum. It makes the coordinator whose data are in conf.DataDir
// the only member of its group. All coordinators, including this one, must be stopped.
//
// If the other coordinators are later restarted with their old data, they may elect a leader of their own. As soon as
// they reach the survivor, they stop and send it any data that it lacks.
func ForgetOthers(conf Config) (Survivor, error) {
	if err := conf.Validate(); err != nil {
		return Survivor{}, fmt.Errorf("coordinator: %w", err)
	}
	conf = conf.withDefaults()
	state := replica.New()
	last, err := raftnode.ForgetOthers(conf.raftNode(state), secure.Direct(conf.Security))
	if err != nil {
		return Survivor{}, fmt.Errorf("coordinator: %w", err)
	}
	return Survivor{Jobs: len(state.Recent()), Last: last}, nil
}
