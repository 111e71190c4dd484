package web

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"time"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

//go:embed static
var static embed.FS

// Config configures the web UI's data sources and access control.
type Config struct {
	// Runs is the folder of the runs.
	Runs runs.Store
	// Index lists the runs. If it is nil, Handler creates one.
	Index *runs.Index
	// Hosts lists the names by which browsers may reach the server, besides IP addresses and
	// localhost.
	Hosts []string
	// Access controls who may use the web UI. If it is nil, everybody who can reach the server is admitted.
	Access *Access
	// Metrics, if not nil, serves Prometheus metrics at /metrics.
	Metrics http.Handler
	// Cluster is the cluster that trains the runs. It is nil if the web UI only displays recorded runs.
	Cluster Cluster
	// Files receives uploads for the cluster. If it is nil, uploading is disabled.
	Files Files
	// Uploads, if not nil, checks the disk space for uploads and detects their splits.
	Uploads Uploads
	// Model streams the trained model of a job. It calls begin once with the model's size in bytes, and writes the
	// model to the returned writer. If unfinished is true and the job has not succeeded, Model streams the model from
	// the job's last checkpoint.
	Model func(ctx context.Context, job string, unfinished bool, begin func(size int64) io.Writer) error
	// Deleted, if not nil, reports whether the cluster has deleted a job, or false if that is unknown. The job's run
	// stays.
	Deleted func(ctx context.Context, job string) bool
	// Users, if not nil, returns each user's current usage of the cluster and the user's limits.
	Users func() []*pb.UserLimit
	// Data, if not nil, returns the named datasets of the cluster.
	Data func() []*pb.DataVersion
	// DataRoot returns where a job on the cluster finds its data files: a folder, or the id of an upload.
	DataRoot func(job string) (string, error)
	// Progress, if not nil, returns the cluster's progress in validating a job that the user has submitted.
	Progress func(ctx context.Context, requestID string) (*pb.SubmissionProgressResponse, error)
	// Pending, if not nil, returns the submitted jobs that are not queued yet.
	Pending func(context.Context) []*pb.PendingJob
	// Announce lists a job as pending while the user uploads its files. It fails if the job was cancelled or exceeds
	// the user's limits.
	Announce func(context.Context, *pb.AnnounceRequest) error
	// Withdraw drops one of the user's jobs that is not queued yet. If the job is already queued, Withdraw keeps it
	// and returns its ID. It must be set if Announce is set.
	Withdraw func(ctx context.Context, requestID string) (queued string, err error)
	// SeesData reports whether the requesting user may read the data of the named owner's runs. If not, the web UI
	// hides everything that could quote those data. If SeesData is nil, everything is shown.
	SeesData func(ctx context.Context, owner string) bool
	// Examine, if not nil, computes the error analysis of a run's model on demand. The run's DataRoot field must give
	// the location of the data.
	Examine func(context.Context, *runs.Run) ([]byte, error)
}

// Cluster serves the web UI's requests that need a cluster. Its errors are shown to the user.
type Cluster interface {
	Nodes(context.Context) (*pb.NodesResponse, error)
	Submit(context.Context, *pb.SubmitRequest) (*pb.SubmitResponse, error)
	// Steer cancels a job, or resumes it.
	Steer(ctx context.Context, job string, resume bool) error
}

// server answers the requests of the web UI.
type server struct {
	conf  Config
	index *runs.Index
}

// Handler returns the HTTP handler for the web UI's static files and its JSON API.
func Handler(conf Config) http.Handler {
	s := &server{conf: conf, index: conf.Index}
	if s.index == nil {
		s.index = runs.NewIndex(conf.Runs)
	}
	mux := http.NewServeMux()
	files, err := fs.Sub(static, "static")
	if err != nil {
		panic(err) // This cannot happen, because the folder is embedded.
	}
	mux.Handle("GET /", http.FileServerFS(files))
	mux.HandleFunc("GET /api/runs", s.list)
	mux.HandleFunc("GET /api/runs/{id}", s.run)
	mux.HandleFunc("GET /api/runs/{id}/steps", s.steps)
	mux.HandleFunc("GET /api/runs/{id}/model", s.model)
	mux.HandleFunc("GET /api/runs/{id}/steps.csv", s.table)
	mux.HandleFunc("GET /api/compare", s.compare)
	mux.HandleFunc("GET /api/importance", s.importance)
	if conf.Cluster == nil {
		mux.HandleFunc("POST /api/runs/{id}/delete", s.remove)
	} else {
		mux.HandleFunc("GET /api/nodes", s.nodes)
		mux.HandleFunc("GET /api/data", s.data)
		mux.HandleFunc("GET /api/jobs/{id}", s.job)
		if conf.Model != nil {
			mux.HandleFunc("GET /api/jobs/{id}/model", s.download)
		}
		if conf.Progress != nil {
			mux.HandleFunc("GET /api/submissions/{id}", s.progress)
		}
		if conf.Announce != nil {
			mux.HandleFunc("POST /api/submissions/{id}", s.announce)
			mux.HandleFunc("POST /api/submissions/{id}/withdraw", s.withdraw)
		}
		if conf.Files != nil {
			mux.HandleFunc("POST /api/files/missing", keepAlive(s.missing))
			mux.HandleFunc("POST /api/files", s.receive)
		}
		if conf.Uploads != nil {
			mux.HandleFunc("POST /api/files/room", keepAlive(s.checkRoom))
			mux.HandleFunc("POST /api/files/describe", keepAlive(s.describe))
		}
		mux.HandleFunc("POST /api/jobs", keepAlive(s.submit))
		mux.HandleFunc("POST /api/jobs/{id}/cancel", s.steer(false))
		mux.HandleFunc("POST /api/jobs/{id}/resume", s.steer(true))
	}
	if conf.Metrics != nil {
		mux.Handle("GET /metrics", conf.Metrics)
	}
	return guard(conf.Hosts, conf.Access.admit(mux))
}

// Server returns an HTTP server for a web UI, with deadlines for slow clients.
func Server(handler http.Handler) *http.Server {
	return &http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute}
}

// answer writes v as JSON.
func answer(w http.ResponseWriter, v any) {
	text, err := json.Marshal(v)
	if err != nil {
		refuse(w, http.StatusInternalServerError, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(text) // An error means that the browser has disconnected.
}

// refuse responds with the given status code and the error message as JSON.
func refuse(w http.ResponseWriter, code int, err error) {
	refusal := map[string]any{"error": forJobFile(err.Error())}
	if _, ok := errors.AsType[*Unavailable](err); ok {
		refusal["unavailable"] = true
	}
	if missing, ok := errors.AsType[*MissingFiles](err); ok {
		refusal["missing"] = append([]string{}, missing.Paths...)
	}

	text, _ := json.Marshal(refusal) // Marshaling strings cannot fail.
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(text)
}
