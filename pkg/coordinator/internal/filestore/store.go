// Package filestore manages the files that a coordinator stores: uploads, named datasets, shards, batches sent by
// clients, large job files, checkpoints and models. It reserves disk space for them, replicates them, serves them,
// deletes them when they are no longer needed, and adds them to backups.
//
// # Terms
//
// The files are kept in a content-addressed blob store (package blobstore) in the coordinator's --data-dir. The
// replicated state holds only their hashes.
//
//   - An upload is a set of files that a user sends with a job or for a named dataset. It is described by a file list,
//     which is itself a stored file. The id of that list is called the data root.
//   - A shard is a file of prepared training records. Shards can be rebuilt from the data files (shards.go). Shards of
//     images stay on the workers that decoded them (kept.go).
//   - A text is a job file, a manifest or a similar document. Texts above 32 KiB are stored like models (texts.go).
//   - A pinned file is protected from eviction. A lease keeps a file pinned while its commit is in progress (outputs.go).
//
// # The life of a file
//
// A file reaches one coordinator through Files.Send. The leader has a quorum fetch it through Storage.Replicate, and
// only then records it in Raft. While an upload is still arriving, the other coordinators already copy its complete
// files (mirror.go). In the background, every coordinator fetches the files that the replicated state refers to, and
// deletes the checkpoints and models that the state no longer refers to. Uploads and shards are verified when they are
// used, not when they are looked up.
//
// A model whose weights are mostly frozen is stored in parts (package delta). Its base is the set of weight files that
// the job started from. Its delta holds only the tensors that are not in the base, and a manifest. The state refers to
// the model, the delta and the base files, so ordinary garbage collection keeps a base as long as any job needs it. The
// leader joins the parts while it sends a download (download.go). The temporary cluster of `lockstep train` reads the
// base in place instead of storing a copy.
//
// # Invariants
//
//   - The replicated state refers to a file only after a quorum has verified and synced it (replication.go).
//   - Every node copies all files that the state refers to. It copies a file again if its own copy is damaged or deleted
//     (outputs.go, uploads.go).
//   - A checkpoint, model or text is pinned from before its commit until no job and no lease refers to it. A node deletes
//     none of these files while it knows that its state is behind.
//   - A new coordinator gets its vote only once it has the files, and a coordinator leaves only once the others have them
//     (members.go). A member that returns with an empty disk votes once it has the log, and copies the files afterwards.
//   - [Store.Backlog] reports what a node still lacks. Backlog and [Store.Supply] ignore shards and the checkpoints of
//     running jobs, because losing these costs only time.
//   - A job is queued only if a quorum has space for its model, in addition to its data and the models of earlier jobs.
//     Shards, datasets and the checkpoints of other jobs must leave that space free.
//   - The space for an accepted upload stays reserved until a job or a dataset refers to the upload, or until its client
//     is gone (admission.go).
//   - A full store refuses new work. The only models that it deletes are those of trials that have lost their
//     hyperparameter search (room.go).
//   - A download that ends without an error has the recorded hash (download.go).
package filestore

import (
	"context"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/tracking/metrics"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Config connects a Store to its coordinator.
type Config struct {
	ID, Address string // this coordinator's id and address
	Dir         string // this coordinator's data directory
	// Limit is the capacity of the blob store in bytes. With 0 or less, the store may use the whole disk. A negative
	// value also refuses uploads.
	Limit        int64
	Prepared     string // Prepared is the directory of the cache of prepared datasets.
	KeepPrepared bool   // KeepPrepared forbids emptying the cache of prepared datasets to free disk space.
	// SharedCache means that the workers read the same cache of prepared datasets, so shards need not be copied into
	// the blob store.
	SharedCache bool
	// BaseInPlace lets this node read pretrained base weights from their original location instead of from a stored
	// copy.
	BaseInPlace bool
	Faults      machine.Faults
	Log         *zap.Logger

	Read       func(func(*cluster.State)) // Read calls a function with the replicated state, which is valid only during that call.
	Propose    func(cluster.Op) (string, error)
	Group      Group
	HandOver   func(id string) // HandOver transfers the leadership to the coordinator with the given id.
	Workers    func() Workers  // Workers returns nil unless this node is the leader.
	Dial       func(address string) (*grpc.ClientConn, error)
	DialWorker func(worker, address string) (*grpc.ClientConn, error)
	User       func(context.Context) User // User returns the user who is making an RPC.
	Status     func(error) error          // Status converts an error to a gRPC status.
}

// Group is the read-only part of a raftnode.Node.
type Group interface {
	Members() raftnode.Peers
	Voters() raftnode.Peers
	LeaderAddress() string
	LastIndex() uint64
	CommitIndex() uint64
	AppliedIndex() uint64
	WriteError() error
}

// Workers gives access to the leader's view of the workers.
type Workers interface {
	// Sample returns up to n live workers that have the given labels. The choice varies from call to call.
	Sample(n int, labels string) []cluster.Member
	// Holders returns the workers that may have files of a job. The Address field is set only for live workers.
	Holders(context.Context, *cluster.Job) ([]cluster.Member, error)
	// LastArrival returns the time at which a worker most recently connected.
	LastArrival() time.Time
}

// User identifies the user who is making an RPC. Name is empty if the cluster does not use TLS.
type User struct {
	Name string
	Role secure.Role
}

// Store holds the files of one coordinator.
type Store struct {
	*node
	keptShards
	Room    func() float64 // Room returns the available space in bytes. The value may be up to a minute old.
	data    *data
	outputs *outputs
	mirror  *mirror

	// reserving is a semaphore that serializes disk space reservations. It is held from reserve until the caller's
	// release.
	reserving chan struct{}
	preparing atomic.Int64 // preparing counts the operations that are currently using the cache of prepared datasets.
	// busySince is when the cache of prepared datasets last went from unused to in use, in Unix seconds.
	busySince atomic.Int64
	// clearing is held while the cache of prepared datasets is emptied, so that no new preparation can begin.
	clearing  sync.Mutex
	admission admission
	estimates estimates
}

// Open opens the store in the data directory.
func Open(conf Config) (_ *Store, err error) {
	n := &node{conf: conf, log: conf.Log, CopyEvery: copyEvery, CopyTimeout: copyTimeout}
	d := &data{node: n, mirror: newMirror(n)}
	d.markers, err = openDatasetMarkers(filepath.Join(conf.Dir, "data-sets"))
	if err != nil {
		return nil, err
	}
	n.Blobs, err = blobstore.NewStore(filepath.Join(conf.Dir, "sent"), conf.Limit, func() (ids []string) {
		for _, needed := range d.needs() {
			ids = append(ids, needed.root)
		}
		return ids
	})
	if err != nil {
		return nil, err
	}
	s := &Store{node: n, Room: metrics.Seldom(n.Blobs.Room), data: d, outputs: newOutputs(n), mirror: d.mirror, reserving: make(chan struct{}, 1)}
	s.admission.checking = make(chan struct{}, 1)
	n.Blobs.Faults, n.Blobs.Reclaim = conf.Faults, s.clearPrepared
	n.Blobs.Machine = "coordinator " + conf.ID
	n.Blobs.Cache = datacache.Dir(conf.Prepared)
	if conf.Limit <= 0 {
		n.Blobs.UseWholeDisk()
	}
	n.Blobs.OnDamage = func(f blobstore.File) {
		n.log.Error("dropped a damaged file, which will be copied again; check the disk", zap.String("sha256", f.SHA256))
		d.recheck()
	}
	return s, nil
}

// Register adds the gRPC services that transfer files to and from this node.
func (s *Store) Register(server *grpc.Server) {
	pb.RegisterFilesServer(server, &files{blobstore.Server{Store: s.Blobs, Accepts: true, Sender: s.sender, Received: s.mirror.received}, s})
	pb.RegisterMirrorServer(server, s.mirror)
	pb.RegisterStorageServer(server, &storage{Store: s})
	pb.RegisterStoredModelsServer(server, &storedModels{Store: s})
	pb.RegisterSendersServer(server, &senders{node: s.node})
}

// Run copies missing files, verifies stored files and deletes unneeded files in the background, until ctx ends.
func (s *Store) Run(ctx context.Context) {
	ctx = s.copies.counting(ctx)
	var loops sync.WaitGroup
	loops.Go(func() { s.data.run(ctx) })
	loops.Go(func() { s.mirror.run(ctx) })
	loops.Go(func() {
		for ctxtime.Sleep(ctx, inspectEvery) == nil {
			s.data.inspect()
		}
	})
	loops.Go(func() { s.followSubmissions(ctx) })
	loops.Go(func() { s.keepMovingTexts(ctx) })
	s.outputs.run(ctx)
	loops.Wait()
}

// Fetch copies the missing files of the upload with the given id from the other coordinators. It gives up when none of
// them has sent anything within the timeout.
func (s *Store) Fetch(ctx context.Context, root string, timeout time.Duration) error {
	defer s.mirror.pause()()
	return s.Blobs.Fetch(ctx, root, s.sources(nil), timeout)
}
