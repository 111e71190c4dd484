package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/recorder"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/sessions"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// openFiles opens this node's file store, which holds uploads, datasets, checkpoints and models.
func (c *Coordinator) openFiles() (*filestore.Store, error) {
	conf := c.conf
	return filestore.Open(filestore.Config{
		ID: conf.ID, Address: conf.Advertise, Dir: conf.DataDir, Limit: conf.SentData, Faults: conf.Faults, Log: c.log,
		Prepared: conf.preparedDir(), KeepPrepared: conf.DataCache != "", SharedCache: conf.SharedCache, BaseInPlace: conf.BaseInPlace,
		Read: c.fsm.Read, Propose: c.propose, Group: c.raft, Dial: c.conns.get, DialWorker: c.connTo, Status: c.toStatus,
		HandOver: c.handOverForSpace,
		Workers: func() filestore.Workers {
			if l := c.leading.Load(); l != nil {
				return fileHolders{l.sessions}
			}
			return nil
		},
		User: func(ctx context.Context) filestore.User {
			who := auth.UserOf(ctx)
			return filestore.User{Name: who.Name, Role: who.Role}
		},
	})
}

// preparedDir returns the directory for prepared datasets.
func (c Config) preparedDir() string {
	return cmp.Or(c.DataCache, filepath.Join(c.DataDir, "prepared"))
}

// disk returns the free and total space of the disk that holds DataDir.
func (c Config) disk() *pb.Disk {
	free, total := c.Faults.DiskSpace(c.DataDir)
	return &pb.Disk{FreeBytes: free, TotalBytes: total}
}

// fileHolders gives the file store access to the connected workers. It implements filestore.Workers.
type fileHolders struct{ *sessions.Table }

func (h fileHolders) Sample(n int, labels string) []cluster.Member {
	return h.Table.Sample(n, labels, 0)
}

func (l *leader) models() filestore.Models {
	return filestore.Models{Store: l.c.files, Workers: fileHolders{l.sessions}}
}

// Download streams the trained model of a job. Given the id of a hyperparameter search, it streams the model of the
// best trial.
func (s *jobs) Download(r *pb.DownloadRequest, stream pb.Jobs_DownloadServer) error {
	l, err := s.leader()
	if err != nil {
		return err
	}
	j, err := s.c.searchState().ModelJob(r.JobId)
	if err != nil {
		return s.c.toStatus(err)
	}
	if err := auth.UserOf(stream.Context()).CheckPrivate(j, "model"); err != nil {
		return err
	}
	if r.Unfinished && (r.WithoutBase || r.BaseSha256 != "" || r.Optimizer) {
		return status.Error(codes.InvalidArgument, "an unfinished model can only be downloaded as one complete file. "+
			"Repeat the download without the options for the base model and the optimizer state")
	}
	if j.Phase != cluster.Succeeded && r.Unfinished {
		return l.downloadUnfinished(j, stream)
	}
	if j.Phase != cluster.Succeeded {
		problem := fmt.Sprintf("job %s is %s: its model will be available once it has succeeded", j.ID, j.Phase)
		switch j.Phase {
		case cluster.Cancelled:
			problem = fmt.Sprintf("job %s is cancelled, so it has no final model", j.ID)
		case cluster.Failed:
			problem = fmt.Sprintf("job %s has failed, so it has no final model", j.ID)
		}
		if len(j.Checkpoints) > 0 {
			problem += "; `lockstep download --unfinished` (unfinished=True in Python) writes the model of its last checkpoint"
		}
		return status.Error(codes.FailedPrecondition, problem)
	}
	if r.BaseSha256 != "" && auth.UserOf(stream.Context()).Role < secure.Admin {
		return status.Error(codes.PermissionDenied, "only administrators may download the files of a base model")
	}
	return l.models().Download(j, r, stream)
}

// datasets implements the DataSets service. Its handlers run only on the leader.
type datasets struct {
	pb.UnimplementedDataSetsServer
	jobs  *jobs
	files *filestore.Store
}

// Add registers files as a version of a dataset.
func (s *datasets) Add(ctx context.Context, r *pb.AddDataRequest) (*pb.AddDataResponse, error) {
	if _, err := s.jobs.leader(); err != nil {
		return nil, err
	}
	answer, err := s.files.AddData(ctx, r)
	if errors.As(err, new(*intake.MissingData)) {
		return nil, jobcheck.Refusal(err)
	}
	s.jobs.wake()
	return answer, s.jobs.c.toStatus(err)
}

// List returns all datasets.
func (s *datasets) List(context.Context, *pb.ListDataRequest) (*pb.ListDataResponse, error) {
	if _, err := s.jobs.leader(); err != nil {
		return nil, err
	}
	return &pb.ListDataResponse{Versions: s.files.DataVersions()}, nil
}

// Remove deletes versions of a named dataset.
func (s *datasets) Remove(ctx context.Context, r *pb.RemoveDataRequest) (*pb.RemoveDataResponse, error) {
	answer, err := s.files.RemoveData(ctx, r)
	return answer, s.jobs.c.toStatus(err)
}

// filesFor returns which of this machine's files the jobs of a user with the given role may read. Error messages and
// trained models can reveal a file's contents. With TLS and without --data-roots, only administrators may therefore
// read local files.
func (c *Coordinator) filesFor(role secure.Role) intake.Files {
	if c.conf.Security.Enabled() && role < secure.Admin && len(c.conf.DataRoots) == 0 {
		return intake.Files{}
	}
	private := append([]string{c.conf.DataDir, c.conf.DataCache, c.conf.Security.Key, c.conf.PageToken}, c.conf.Private...)
	if c.conf.Authority != "" { // List the CA key by its own path, because it may be a symlink to a file with any name.
		private = append(private, secure.Files(c.conf.Authority, "ca").Key)
	}
	return intake.Files{Local: true, Roots: c.conf.DataRoots, Private: private}
}

// runsDir is the subdirectory of the data directory in which the training metrics of jobs are recorded.
const runsDir = "runs"

// newRecorder creates the recorder that saves the training metrics of all jobs on this node's disk.
func (c *Coordinator) newRecorder() *recorder.Recorder {
	return recorder.New(recorder.Config{
		Dir: filepath.Join(c.conf.DataDir, runsDir), KeepRuns: c.conf.KeepRuns, Temporary: c.conf.BaseInPlace,
		State: c.fsm, Searches: c.searchState(), Text: c.files.Text, DialSelf: c.dialSelf, Log: c.log,
	})
}
