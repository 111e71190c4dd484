package raftnode

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"
)

func TestReplayAppliesEachCommandOnce(t *testing.T) {
	const commands = "abcde"
	log := raft.NewInmemStore()
	var entries []*raft.Log
	for i := range commands {
		entries = append(entries, &raft.Log{Index: uint64(2*i + 1), Data: []byte{commands[i]}})
		if err := log.StoreLogs([]*raft.Log{entries[i], {Index: uint64(2*i + 2), Type: raft.LogNoop}}); err != nil {
			t.Fatal(err)
		}
	}
	for at := 1; at < len(entries); at++ { // the snapshot has a, and e is proposed after the start
		state := &raft.MockFSM{}
		f := &replayFSM{FSM: state}
		f.allow(2, 8)
		var answer any
		for i := 1; i < len(entries); i++ {
			if i >= at {
				err := f.replay(log)
				if _, refused := f.Snapshot(); err != nil || len(state.Logs()) != 3 || (refused == nil) != (i == 4) {
					t.Errorf("replay before command %d: %q, %v; snapshot: %v", i, state.Logs(), err, refused)
				}
			}
			answer = f.Apply(entries[i])
		}
		if got := string(bytes.Join(state.Logs(), nil)); got != commands[1:] || answer == nil {
			t.Errorf("replay from command %d on: applied %q, the last answer is %v", at, got, answer)
		}
	}
}
