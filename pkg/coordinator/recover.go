package coordinator

import (
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
)

// Survivor describes a coordinator that ForgetOthers has made the only one.
type Survivor struct {
	Jobs int       // the number of jobs that it has
	Last time.Time // when it last heard of a decision; zero if unknown
}

// ForgetOthers makes the coordinator with the data in conf.DataDir the only member of its group, after
// a quorum was lost for good. Neither it nor the others may run. If the others start again with their old data, they
// may elect a leader of their own. As soon as they reach the survivor, they stop and hand over what only they have.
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
