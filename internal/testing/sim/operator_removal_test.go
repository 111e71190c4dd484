package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/client"
)

// The leader cannot tell it, and its calls for votes use connections from before the removal.
func TestUnreachableCoordinatorLearnsOfItsRemoval(t *testing.T) {
	operate(t, 1, 3, func(o *operator) []func() {
		return []func(){func() {
			s := o.group[2]
			o.awaitReady()
			o.kill(fault{who: s.id})
			o.net.Firewall(s.host(), true)
			o.setGroup(without(o.group, s))
			time.Sleep(dismissalLag) // the others elect a leader
			o.boot(s)
			time.Sleep(dismissalLag)
			o.must(o.admin.RemoveCoordinator(o.ctx(), s.id))
			select {
			case err := <-s.now.done:
				if s.now = nil; !strings.Contains(fmt.Sprint(err), s.id+" was removed") {
					o.t.Errorf("it ends with %v", err)
				}
			case <-time.After(dismissalLag):
				o.t.Error("it still runs")
			}
			s.out = true
		}}
	})
}

// Behind a slow link it misses its removal, and stops while the call is open.
func TestCoordinatorAnswersTheCallThatRemovesIt(t *testing.T) {
	operate(t, 1, 1, func(o *operator) []func() {
		return []func(){o.grow, o.grow, func() {
			leader, s := o.group[0], o.group[2]
			through, err := client.New(client.Config{Coordinators: []string{s.address}, Security: o.admin.identity.Security(o.desk())})
			o.must(err)
			o.must(o.admin.Close())
			o.admin.Client = through
			o.awaitReady() // connects it to the leader

			o.net.Slow(leader.host(), s.host(), 200*time.Millisecond)
			o.removeServer(s)
		}}
	})
}
