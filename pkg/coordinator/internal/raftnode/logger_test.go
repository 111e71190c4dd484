package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

// A coordinator that is away for a day leaves a readable log on the others.
func TestRaftLogStaysShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, seen := observer.New(zapcore.InfoLevel)
		log := raftLogger(zap.New(core))
		for start := time.Now(); time.Since(start) < 24*time.Hour; time.Sleep(250 * time.Millisecond) {
			log.Error("failed to heartbeat to", "peer", raft.ServerAddress("10.0.0.3:7400"), "error", "refused")
		}
		if n := seen.Len(); n < 24 || n > 24*6*raftRepeats {
			t.Errorf("the log of a day has %d lines about one coordinator", n)
		}
		log.Error("failed to appendEntries to", "peer", raft.Server{ID: "c2"}, "error", "refused")
		if all := seen.All(); all[len(all)-1].Message != "failed to appendEntries to c2" {
			t.Errorf("the log does not name another coordinator: %q", all[len(all)-1].Message)
		}
	})
}
