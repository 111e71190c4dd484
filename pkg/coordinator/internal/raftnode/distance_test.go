package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// While its answer is delayed, a member may elect another leader, which commits.
func TestEarlierHeartbeatConfirmsNoRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, voters := newContacts(400*time.Millisecond), Peers{"self": "a:1", "far": "b:1"}
		c.measured("far", 150*time.Millisecond)
		beat := func() {
			_ = c.heartbeat("far", 1, new(raft.AppendEntriesResponse), func(resp *raft.AppendEntriesResponse) error {
				resp.Success = true
				time.Sleep(1900 * time.Millisecond)
				return nil
			})
		}

		beat()
		time.Sleep(1800 * time.Millisecond)
		read := time.Now()
		c.sending.Wait()
		if c.quorumSince(read, "self", voters) {
			t.Error("a heartbeat from before the read confirms it")
		}

		beat()
		c.sending.Wait()
		if !c.quorumSince(read, "self", voters) {
			t.Error("a heartbeat from after the read does not confirm it")
		}
	})
}
