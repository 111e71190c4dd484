package coordinator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// convertTimeout is how long a worker may take to start sending an unfinished model, in addition to the time that it
	// needs to read the weights and the checkpoint.
	convertTimeout = 10 * time.Minute
	// unfinishedStall is how long the download of an unfinished model may make no progress. The limit also applies to a
	// client that has stopped reading, because the worker holds the model in memory until the download ends.
	unfinishedStall = time.Minute
	// otherConverters is the number of workers that are asked to convert a durable checkpoint, besides those that have it.
	otherConverters = 3
)

// downloadUnfinished sends the model of a job's last checkpoint. A worker converts the checkpoint, because that needs
// the job's frozen weights and a trainer's memory. If no worker can read the last checkpoint, earlier ones are tried.
func (l *leader) downloadUnfinished(j *cluster.Job, stream pb.Jobs_DownloadServer) error {
	// The workers of a job that was just cancelled may still be saving its last step.
	saving, stop := context.WithTimeout(stream.Context(), convertTimeout)
	defer stop()
	filestore.KeepAlive(stream, func() { l.sessions.AwaitLastCheckpoint(saving, j) })
	j, err := l.c.fsm.Job(j.ID)
	if err != nil {
		return l.c.toStatus(err)
	}

	if len(j.Checkpoints) == 0 {
		advice := "wait until `lockstep jobs " + j.ID + "` lists one, or cancel the job while it trains, which saves one"
		if j.Phase.Ended() {
			advice = "resume it, or submit it again with a small checkpoint.every, which is the number of steps between checkpoints"
		}
		return status.Errorf(codes.FailedPrecondition, "job %s is %s and has no checkpoint, so there is no unfinished model; %s", j.ID, j.Phase, advice)
	}
	j, err = l.c.files.LoadJob(stream.Context(), j)
	if err != nil {
		return l.c.toStatus(err)
	}

	var problems []string
	for _, k := range slices.Backward(j.Checkpoints) {
		a := convert.ToAssignment(j)
		a.Checkpoint = convert.ToCheckpoint(&k)
		timeout := convertTimeout + blobstore.ReadTime(2*j.ModelBytes+k.Bytes)
		for _, worker := range l.converters(j, k) {
			began, err := l.relayUnfinished(worker, a, timeout, stream)
			if err == nil || began { // Once the client has received data, the download cannot switch to another worker.
				return err
			}
			problem := fmt.Sprintf("worker %s: %s", worker, status.Convert(err).Message())
			if !slices.Contains(problems, problem) {
				problems = append(problems, problem)
			}
		}
	}
	if len(problems) == 0 {
		problems = []string{"no worker that can read the checkpoint is online; start one"}
	}
	return status.Errorf(codes.FailedPrecondition, "no worker could convert the checkpoint of %s to a model: %s", j.ID, strings.Join(problems, "; "))
}

// converters returns the live workers that can read a checkpoint, beginning with those that have it on their disks.
func (l *leader) converters(j *cluster.Job, k cluster.Checkpoint) (workers []string) {
	var candidates []cluster.Member
	for _, id := range k.Workers {
		candidates = append(candidates, cluster.Member{Worker: id})
	}
	if k.Stored || k.Copied {
		candidates = append(candidates, l.sessions.Sample(len(k.Workers)+otherConverters, j.Labels, j.MinLevel)...)
	}

	for _, m := range l.sessions.Serving(candidates, j.Labels) {
		if l.sessions.AddressOf(m.Worker) != "" && !slices.Contains(workers, m.Worker) {
			workers = append(workers, m.Worker)
		}
	}
	return workers
}

// relayUnfinished forwards an unfinished model from a worker to the client. The worker must begin to send within the
// timeout. The first result reports whether any data were forwarded.
func (l *leader) relayUnfinished(worker string, a *pb.Assignment, timeout time.Duration, stream pb.Jobs_DownloadServer) (began bool, err error) {
	conn, err := l.c.connTo(worker, l.sessions.AddressOf(worker))
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	idle := time.AfterFunc(timeout, cancel)
	defer idle.Stop()
	download, err := pb.NewConversionClient(conn).Unfinished(ctx, a)
	if err != nil {
		return false, err
	}

	var m *pb.DownloadResponse
	filestore.KeepAlive(stream, func() { m, err = download.Recv() })
	if err != nil {
		return false, err
	}
	for err == nil {
		idle.Reset(unfinishedStall)
		if err := stream.Send(m); err != nil {
			return true, err
		}
		m, err = download.Recv()
	}
	if errors.Is(err, io.EOF) {
		return true, nil
	}
	// Unavailable makes the client try again, and the next attempt may find another worker.
	return true, status.Errorf(codes.Unavailable, "worker %s stopped sending the model: %s", worker, status.Convert(err).Message())
}
