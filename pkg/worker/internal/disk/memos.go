package disk

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A cluster loses its most recent state when it is restored from a backup. To help it recover, workers keep two kinds
// of records on the leader's behalf. A memo holds the certificate revocations and the ids of the latest jobs. A receipt
// describes a job that has succeeded, and is kept beside its model. Both are sealed, so that only coordinators can read
// or write them, and the leader ignores damaged ones.

// maxMemos is the number of clusters for which a worker keeps a memo (a recovery record). One is not enough, because a
// cluster that was restored from a backup needs the memo of the cluster that it replaces.
const maxMemos = 4

// Memos stores the latest memo of each cluster, newest first. A memo is an opaque record that the leader asks workers
// to keep, so that it can recover recent changes after a restore from a backup.
type Memos struct {
	path string
	log  *zap.Logger
	// changed signals the Save goroutine that the memos must be written to disk. It has a buffer of one.
	changed chan struct{}
	// room is the largest size, in bytes, that the memo file has had. It counts towards the size limit of the caches.
	room atomic.Int64
	// grown is called whenever the memo file reaches a new maximum size.
	grown func()

	mu  sync.Mutex // guards the field below
	all []*pb.Memo // The slice is replaced on every change and never modified, so All can return it without copying.
}

func openMemos(path string, log *zap.Logger, grown func()) *Memos {
	var saved pb.Hello
	if text, err := os.ReadFile(path); err != nil || proto.Unmarshal(text, &saved) != nil {
		saved.Reset()
	}
	m := &Memos{path: path, log: log, changed: make(chan struct{}, 1), grown: grown, all: saved.Memos}
	m.room.Store(int64(proto.Size(&saved)))
	return m
}

// All returns the stored memos, newest first. The caller must not modify the slice.
func (m *Memos) All() []*pb.Memo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.all
}

// Put stores memo in place of the previous memo of the same cluster. It returns immediately, and Save writes the change
// to disk later.
func (m *Memos) Put(memo *pb.Memo) {
	m.mu.Lock()
	defer m.mu.Unlock()
	others := slices.DeleteFunc(slices.Clone(m.all), func(old *pb.Memo) bool { return old.ClusterId == memo.ClusterId })
	m.all = append([]*pb.Memo{memo}, others[:min(len(others), maxMemos-1)]...)
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// Save writes the memos to disk after each change. It runs until ctx is done.
func (m *Memos) Save(ctx context.Context) error {
	for ctx.Err() == nil || len(m.changed) > 0 {
		select {
		case <-m.changed:
			text, err := proto.Marshal(&pb.Hello{Memos: m.All()})
			if size := int64(len(text)); size > m.room.Load() {
				m.room.Store(size)
				m.grown()
			}
			if err == nil {
				err = atomicfile.Write(m.path, atomicfile.Bytes(text))
			}
			if err != nil {
				m.log.Info("could not save the memo of the cluster", zap.Error(err))
			}
		case <-ctx.Done():
		}
	}
	return nil
}

// receiptOf returns the path of the receipt file that belongs to the given model file. A receipt is the leader's record
// of the job that produced the model.
func receiptOf(model string) string { return model[:len(model)-len(filepath.Ext(model))] + ".receipt" }

// keepReceipt saves the leader's record of a successful job (the receipt) beside the job's model. It does nothing if
// the leader's message contains no receipt, or if this worker does not have the model.
func (d *outputs) keepReceipt(r *pb.Release) {
	if len(r.Receipt) == 0 {
		return
	}
	if model, _, _ := d.model(r.JobId); model != "" {
		if err := atomicfile.Write(receiptOf(model), atomicfile.Bytes(r.Receipt)); err != nil {
			d.conf.Log.Info("could not save the receipt of a model", zap.String("job", r.JobId), zap.Error(err))
		}
	}
}

// Recall sends the leader the saved records (receipts) of jobs that the cluster may have forgotten, for example after a
// restore from a backup.
func (d *outputs) Recall(r *pb.Recall) {
	answer := &pb.Recalled{}
	for _, job := range r.JobIds {
		model, _, _ := d.model(job)
		if model == "" {
			continue
		}
		if receipt, err := os.ReadFile(receiptOf(model)); err == nil {
			answer.Receipts = append(answer.Receipts, receipt)
		}
		// This worker may have the only copy of the model. Delete the marker that allows its eviction, until the
		// coordinators confirm that they have the model.
		if r.Keep {
			d.warnUndeleted(job, os.RemoveAll(model+copySuffix))
		}
	}
	d.conf.Outbox.Note(&pb.ConnectRequest{Message: &pb.ConnectRequest_Recalled{Recalled: answer}})
}
