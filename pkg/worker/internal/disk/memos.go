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

// What a worker remembers for a cluster that may go back in time: a memo, and a receipt for each model whose job
// has succeeded. Leaders seal both, and ignore damaged ones.

// maxMemos is the number of clusters whose memos are kept. A restored cluster needs that of the one that it replaces.
const maxMemos = 4

// Memos has the last memo of each cluster, the newest first.
type Memos struct {
	path    string
	log     *zap.Logger
	changed chan struct{} // wakes Save; has room for one
	room    atomic.Int64  // the largest size of the file, which counts towards the budget
	grown   func()        // is called when that rises

	mu  sync.Mutex // guards all
	all []*pb.Memo // never changed, only replaced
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

// All returns the memos.
func (m *Memos) All() []*pb.Memo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.all
}

// Put replaces the memo of a cluster. It does not wait for the disk.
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

// Save writes the memos after each change, until ctx ends.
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

// receiptOf returns the path of the receipt for the path of a model.
func receiptOf(model string) string { return model[:len(model)-len(filepath.Ext(model))] + ".receipt" }

// keepReceipt saves the receipt of a release, if this worker has the model.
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

// Recall answers the leader's question about models.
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
		if r.Keep { // until the coordinators confirm that they have it
			d.warnUndeleted(job, os.RemoveAll(model+copySuffix))
		}
	}
	d.conf.Outbox.Note(&pb.ConnectRequest{Message: &pb.ConnectRequest_Recalled{Recalled: answer}})
}
