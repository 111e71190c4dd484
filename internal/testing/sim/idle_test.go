package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// Coordinators without work exchange little more than the heartbeats of Raft.
func TestIdleCoordinators(t *testing.T) {
	dir := folder(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, zap.NewNop(), dir, site{coordinators: 3})
		defer c.stop()
		time.Sleep(5 * time.Second)
		before := c.net.Packets()
		time.Sleep(time.Minute)
		// Each of two followers hears from the leader 12 to 25 times per second, and answers.
		if n := (c.net.Packets() - before) / 60; n > 130 {
			t.Errorf("%d parcels per second, want at most 130", n)
		}
		if err := c.client.Close(); err != nil {
			t.Error(err)
		}
	})
}
