package sessions

import (
	"bytes"
	"crypto/cipher"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Workers remember for the cluster; see cluster.Reconcile. They only carry what a leader has sealed with a key
// of the authority, so a worker can neither read it, nor revoke a user, nor claim a job.
//
//	heartbeat   the memo, whenever it has changed       Hello      returns it
//	Release     the receipt of a job that succeeded     Recalled   returns those that a Recall asks for

// WorkerSource, followed by the id of a worker, is the source of a cluster.Reconcile that comes from that worker. It is stored in
// logs and backups, so it must never change.
const WorkerSource = "worker "

// The memo is renewed at most every memoEvery, and less often the more workers must get it.
const memoEvery, memoPerWorker = 100 * time.Millisecond, 10 * time.Millisecond

// memoSealer seals and opens what workers keep.
type memoSealer struct {
	state   State
	key     cipher.AEAD
	secret  bool // without an authority the key is public
	current atomic.Pointer[pb.Memo]

	mu   sync.Mutex // guards text, and orders the changes of current
	text []byte     // the content of current, without its time
}

// sealedMemo is the content of a memo or a receipt.
type sealedMemo struct {
	IDs cluster.IDs        `json:"ids"`
	Op  *cluster.Reconcile `json:"op"`
}

func newMemoSealer(state State, authority string) *memoSealer {
	key, secret := secure.SealingKey(authority)
	return &memoSealer{state: state, key: key, secret: secret}
}

// trusts reports whether a worker may carry memos. A public key will do for those that could call Revoke anyway.
func (m *memoSealer) trusts(worker auth.Caller) bool {
	return m.secret || worker.Role == secure.Machine
}

func (m *memoSealer) seal(content sealedMemo) []byte {
	text, _ := json.Marshal(content) // it is part of the replicated state
	return m.key.Seal(nil, nil, text, nil)
}

// open returns nil for what is damaged, forged, or of another cluster.
func (m *memoSealer) open(sealed []byte, own cluster.IDs) *cluster.Reconcile {
	var content sealedMemo
	text, err := m.key.Open(nil, nil, sealed, nil)
	if err != nil || json.Unmarshal(text, &content) != nil || !own.Succeeds(content.IDs) {
		return nil
	}
	return content.Op
}

func (m *memoSealer) receipt(j *cluster.Job) []byte {
	var content sealedMemo
	m.state.Read(func(s *cluster.State) { content = sealedMemo{s.IDs(), s.Receipt(j)} })
	return m.seal(content)
}

// wantsReceipt reports whether a job has succeeded, and the worker may have its model without a receipt.
func (s *session) wantsReceipt(j *cluster.Job) bool {
	return j.Phase == cluster.Succeeded && s.sealer != nil && (j.EndedAt.After(s.opened) ||
		slices.ContainsFunc(s.hello.Held, func(h *pb.Held) bool { return h.JobId == j.Key && h.ModelPath != "" && !h.Receipt }))
}

// renew seals the memo anew if it has changed.
func (m *memoSealer) renew(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var content sealedMemo
	m.state.Read(func(s *cluster.State) { content = sealedMemo{s.IDs(), s.Memo()} })
	if text, _ := json.Marshal(content); !bytes.Equal(text, m.text) { // as in seal
		m.text, content.Op.At = text, now
		m.current.Store(&pb.Memo{ClusterId: content.IDs.Own(), Sealed: m.seal(content)})
	}
}

// RenewMemo keeps the memo up to date until the leadership ends.
func (t *Table) RenewMemo() {
	for t.ctx.Err() == nil {
		changed := t.State.Changed()
		t.sealer.renew(t.Now())
		t.mu.Lock()
		pause := max(memoEvery, time.Duration(len(t.sessions))*memoPerWorker)
		t.mu.Unlock()
		_ = ctxtime.Sleep(t.ctx, pause) // the loop notices the end
		select {
		case <-changed:
		case <-t.ctx.Done():
		}
	}
}

// recoverFrom commits what a worker has returned, as far as the cluster has forgotten it.
func (t *Table) recoverFrom(worker string, sealed ...[]byte) error {
	for _, one := range sealed {
		var op *cluster.Reconcile
		t.State.Read(func(s *cluster.State) {
			if opened := t.sealer.open(one, s.IDs()); opened != nil && s.Lacks(opened, t.Now()) {
				op = opened
				s.Trim(op) // the cluster may have gone back to before an upgrade
			}
		})
		if op == nil {
			continue
		}
		op.Source = WorkerSource + worker
		if err := t.Reconcile(op); err != nil {
			return err
		}
		t.sealer.renew(t.Now()) // before it replaces the worker's
	}
	return nil
}

// recoverFromHello is recoverFrom for the memos of a worker that is not in the scheduler's view yet.
func (t *Table) recoverFromHello(hello *pb.Hello) error {
	for _, memo := range hello.Memos {
		if err := t.recoverFrom(hello.WorkerId, memo.Sealed); err != nil {
			return err
		}
	}
	return nil
}

// recallLocked asks a worker about its models whose jobs have not succeeded here, or that the coordinators lack.
// It gets no work until it has answered, because that may be work that it has done.
func (t *Table) recallLocked(s *session) {
	recall := &pb.Recall{}
	t.State.Read(func(state *cluster.State) {
		recall.Keep = len(state.Recovery().Findings) > 0
		for _, h := range s.hello.Held {
			j, _ := state.ByKey(h.JobId) // nil if it is unknown
			if isOrphan(state, h) || j != nil && h.Receipt && (j.Phase != cluster.Succeeded || j.LacksModel()) {
				recall.JobIds = append(recall.JobIds, h.JobId)
			}
		}
	})
	if len(recall.JobIds) > 0 && s.sealer != nil {
		s.recalling = true
		s.sendLocked(&pb.ConnectResponse{Message: &pb.ConnectResponse_Recall{Recall: recall}})
	}
}

// isOrphan reports whether a worker holds the model of a job that the cluster neither has nor has deleted.
func isOrphan(state *cluster.State, h *pb.Held) bool {
	_, unknown := state.ByKey(h.JobId)
	return h.ModelPath != "" && unknown != nil && !slices.Contains(state.Deleted(), h.JobId)
}

// AskWorkers turns to the workers that were connected before a restore, whose memos were then of another cluster.
func (t *Table) AskWorkers() error {
	t.mu.Lock()
	all := slices.Collect(maps.Values(t.sessions))
	t.mu.Unlock()
	for _, s := range all {
		if s.sealer == nil {
			continue
		}
		if err := t.recoverFromHello(s.hello); err != nil {
			return err
		}
		t.mu.Lock()
		t.recallLocked(s)
		t.mu.Unlock()
	}
	return nil
}

// ReportWorkers adds what the workers have, or may have.
func (t *Table) ReportWorkers(state *cluster.State, out *pb.ReportResponse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range state.JoinedWorkers() {
		if s := t.sessions[w.Name]; s == nil || s.recalling {
			out.AbsentWorkers = append(out.AbsentWorkers, w.Name)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(t.sessions)) {
		if !t.sessions[id].hello.Remembers {
			out.OldWorkers = append(out.OldWorkers, id)
		}
		for _, h := range t.sessions[id].hello.Held {
			if isOrphan(state, h) && !t.sessions[id].recalling {
				out.Orphans = append(out.Orphans, &pb.OrphanedModel{WorkerId: id, Path: h.ModelPath})
			}
		}
	}
}
