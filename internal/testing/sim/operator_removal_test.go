package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"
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
