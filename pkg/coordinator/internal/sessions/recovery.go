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
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Workers store recovery data for the cluster, in case the cluster is later restored from an older backup (see
// cluster.Reconcile). There are two kinds of data:
//
//	kind      content                                 sent to the worker in   returned in
//	memo      revocations and the latest job ids      a heartbeat             Hello
//	receipt   the record of a job that succeeded      Release                 Recalled, in response to Recall
//
// The leader encrypts and authenticates ("seals") both with a key from the certificate authority. A worker can
// therefore neither read them, nor forge them to revoke a user or to claim a job.

// WorkerSource is the prefix that marks recovered data as coming from a worker. The worker's id follows it in
// cluster.Reconcile.Source. It is stored in Raft logs and backups, so it must never change.
const WorkerSource = "worker "

// The recovery data that every worker stores (the memo) is refreshed at most once per memoEvery. In a large cluster the
// interval is memoPerWorker times the number of workers, because each refresh is sent to all of them.
const memoEvery, memoPerWorker = 100 * time.Millisecond, 10 * time.Millisecond

// memoSealer encrypts and decrypts the recovery data that workers store for the cluster.
type memoSealer struct {
	state   State
	key     cipher.AEAD
	secret  bool // false if there is no certificate authority, in which case the key is publicly known
	current atomic.Pointer[pb.Memo]

	mu   sync.Mutex // guards the field text, and serializes updates of the encrypted memo
	text []byte     // the plaintext of the latest memo, without its timestamp
}

// sealedMemo is the plaintext of the recovery data that a worker stores: either a memo with the revocations, or the
// receipt for a finished job.
type sealedMemo struct {
	IDs cluster.IDs        `json:"ids"`
	Op  *cluster.Reconcile `json:"op"`
}

func newMemoSealer(state State, authority string) *memoSealer {
	key, secret := secure.SealingKey(authority)
	return &memoSealer{state: state, key: key, secret: secret}
}

// trusts reports whether recovery data from this worker can be trusted. If the key is not secret, a worker could forge
// revocations. That is acceptable only for a worker with the Machine role, which may revoke certificates anyway.
func (m *memoSealer) trusts(worker auth.Caller) bool {
	return m.secret || worker.Role == secure.Machine
}

func (m *memoSealer) seal(content sealedMemo) []byte {
	text, _ := json.Marshal(content) // This cannot fail, because the same types are marshaled in the replicated state.
	return m.key.Seal(nil, nil, text, nil)
}

// open decrypts recovery data that a worker has returned. It returns nil if the data are corrupt, forged, or from
// another cluster.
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

// wantsReceipt reports whether the worker should get a receipt for j, which is an encrypted record from which the job
// can be recovered. That is the case if j has succeeded, and the worker may hold its model but has no receipt yet.
func (s *session) wantsReceipt(j *cluster.Job) bool {
	return j.Phase == cluster.Succeeded && s.sealer != nil && (j.EndedAt.After(s.opened) ||
		slices.ContainsFunc(s.hello.Held, func(h *pb.Held) bool { return h.JobId == j.Key && h.ModelPath != "" && !h.Receipt }))
}

// renew rebuilds the memo, the recovery data that every worker stores, and encrypts it again if its content has
// changed.
func (m *memoSealer) renew(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var content sealedMemo
	m.state.Read(func(s *cluster.State) { content = sealedMemo{s.IDs(), s.Memo()} })
	// Marshal cannot fail, because the same types are marshaled in the replicated state.
	if text, _ := json.Marshal(content); !bytes.Equal(text, m.text) {
		m.text, content.Op.At = text, now
		m.current.Store(&pb.Memo{ClusterId: content.IDs.Own(), Sealed: m.seal(content)})
	}
}

// RenewMemo keeps the recovery data that is sent to the workers (the memo) up to date. It returns when the leadership
// ends.
func (t *Table) RenewMemo() {
	for t.ctx.Err() == nil {
		changed := t.State.Changed()
		t.sealer.renew(t.Now())
		t.mu.Lock()
		pause := max(memoEvery, time.Duration(len(t.sessions))*memoPerWorker)
		t.mu.Unlock()
		_ = ctxtime.Sleep(t.ctx, pause) // Ignore the error: the loop condition notices when the leadership ends.
		select {
		case <-changed:
		case <-t.ctx.Done():
		}
	}
}

// recoverFrom decrypts recovery data that a worker has returned, and commits whatever is missing from the replicated
// state.
func (t *Table) recoverFrom(worker string, sealed ...[]byte) error {
	for _, one := range sealed {
		var op *cluster.Reconcile
		t.State.Read(func(s *cluster.State) {
			if opened := t.sealer.open(one, s.IDs()); opened != nil && s.Lacks(opened, t.Now()) {
				op = opened
				// Drop fields that need a newer log version, because the cluster may have been restored to a state from
				// before an upgrade.
				s.Trim(op)
			}
		})
		if op == nil {
			continue
		}
		op.Source = WorkerSource + worker
		if err := t.Reconcile(op); err != nil {
			return err
		}
		// Refresh the memo now, so that the worker's copy is not overwritten by one that lacks the recovered data.
		t.sealer.renew(t.Now())
	}
	return nil
}

// recoverFromHello commits any missing recovery data from a worker's Hello message. For a new session, it runs before
// the scheduler can see the worker.
func (t *Table) recoverFromHello(hello *pb.Hello) error {
	for _, memo := range hello.Memos {
		if err := t.recoverFrom(hello.WorkerId, memo.Sealed); err != nil {
			return err
		}
	}
	return nil
}

// recallLocked asks a worker for the receipts of finished models that the cluster may have forgotten. Those are models
// whose job is unknown or has not succeeded according to the state, or that the coordinators have no copy of. The
// worker gets no job until it responds, because it might otherwise repeat a job that it has already finished.
func (t *Table) recallLocked(s *session) {
	recall := &pb.Recall{}
	t.State.Read(func(state *cluster.State) {
		recall.Keep = len(state.Recovery().Findings) > 0
		for _, h := range s.hello.Held {
			j, _ := state.ByKey(h.JobId) // j is nil if the job is unknown.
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

// isOrphan reports whether a worker holds a finished model whose job the cluster has no record of, not even as a
// deleted job.
func isOrphan(state *cluster.State, h *pb.Held) bool {
	_, unknown := state.ByKey(h.JobId)
	return h.ModelPath != "" && unknown != nil && !slices.Contains(state.Deleted(), h.JobId)
}

// AskWorkers collects recovery data from the workers that are already connected. Call it after restoring a backup. Data
// that those workers returned earlier was ignored, because it then seemed to belong to another cluster.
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

// ReportWorkers adds the workers' part to a recovery report. It lists the workers that have not returned their recovery
// data yet, and the models on workers that belong to no known job.
func (t *Table) ReportWorkers(state *cluster.State, out *pb.ReportResponse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range state.JoinedWorkers() {
		if s := t.sessions[w.Name]; s == nil || s.recalling {
			out.AbsentWorkers = append(out.AbsentWorkers, w.Name)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(t.sessions)) {
		for _, h := range t.sessions[id].hello.Held {
			if isOrphan(state, h) && !t.sessions[id].recalling {
				out.Orphans = append(out.Orphans, &pb.OrphanedModel{WorkerId: id, Path: h.ModelPath})
			}
		}
	}
}
