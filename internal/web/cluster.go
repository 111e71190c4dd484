package web

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxJobFile is the maximum size of a submitted job file, in bytes.
const maxJobFile = 4 << 20

// Unavailable is the error that the cluster returns if it cannot answer now, for example because a coordinator is
// restarting. The request may have taken effect. The web UI repeats it.
type Unavailable struct{ Message string }

func (u *Unavailable) Error() string { return u.Message }

// nodes responds with the status of the coordinators and workers. The response's "next" field maps each training worker
// to its successor in the all-reduce ring.
func (s *server) nodes(w http.ResponseWriter, r *http.Request) {
	nodes, err := s.conf.Cluster.Nodes(r.Context())
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	all, err := s.index.List()
	if err != nil {
		refuse(w, http.StatusInternalServerError, err)
		return
	}
	next := map[string]string{}
	for _, r := range all.Rows {
		if r.Ended {
			continue
		}
		ring := r.Summary().Workers
		for i, w := range ring {
			if to := ring[(i+1)%len(ring)]; to != w {
				next[w] = to
			}
		}
	}

	body := map[string]any{"nodes": jobjson.NodesOf(nodes), "next": next, "users": s.users()}
	if s.conf.Pending != nil {
		pending := []jobjson.Pending{}
		for _, j := range s.conf.Pending(r.Context()) {
			pending = append(pending, jobjson.PendingOf(j))
		}
		body["pending"] = pending
	}
	answer(w, body)
}

// data responds with the list of named datasets.
func (s *server) data(w http.ResponseWriter, _ *http.Request) {
	var all []*pb.DataVersion
	if s.conf.Data != nil {
		all = s.conf.Data()
	}
	answer(w, jobjson.DataOf(all))
}

func (s *server) users() []jobjson.User {
	if s.conf.Users == nil {
		return nil
	}
	return jobjson.UsersOf(s.conf.Users())
}

// submission is a job file that a user wrote in the web UI.
type submission struct {
	File     string `json:"file"`
	DataRoot string `json:"data_root"` // the base of relative paths, as seen by the cluster's machines
	Check    bool   `json:"check"`     // only validate the job, and do not queue it
	// DataOf is the ID of an existing job. If it is set, relative paths are resolved as in that job, and DataRoot is
	// ignored. The cluster checks that the user may access that job's data.
	DataOf string `json:"data_of"`
	// listing lists the files that the user has uploaded for the job. If there are any, they are used instead of
	// DataRoot and DataOf.
	listing
	// RequestID identifies the submission, so that the web UI can poll its progress, and can repeat the request without
	// queuing a second job.
	RequestID string `json:"request_id"`
	// AllMachines adapts the job's settings to all machines of the cluster, as --machines all does.
	AllMachines bool `json:"all_machines"`
}

// submit checks a job file and queues it.
func (s *server) submit(w http.ResponseWriter, r *http.Request) {
	var job submission
	if err := json.NewDecoder(bodyOf(w, r, maxListing)).Decode(&job); err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("cannot read the job file: %w", err))
		return
	}
	if len(job.File) > maxJobFile {
		refuse(w, http.StatusBadRequest, fmt.Errorf("the job file is larger than %d MiB; if it is a table, upload it as the data instead", maxJobFile>>20))
		return
	}

	if job.DataOf != "" && s.conf.DataRoot != nil {
		var err error
		if job.DataRoot, err = s.conf.DataRoot(job.DataOf); err != nil {
			refuse(w, http.StatusUnprocessableEntity, err)
			return
		}
	}
	request := &pb.SubmitRequest{RequestId: job.RequestID, JobYaml: []byte(job.File), FileName: "job.yaml", ValidateOnly: job.Check, Detach: true}
	if job.AllMachines {
		request.Overrides = []string{"scale.machines=all"}
	}
	request.Upload = job.message()
	if request.Upload == nil {
		request.DataRoot = cmp.Or(job.DataRoot, "/")
	}

	made, err := s.conf.Cluster.Submit(r.Context(), request)
	if err != nil {
		refuse(w, http.StatusUnprocessableEntity, err)
		return
	}
	answer(w, map[string]any{"id": made.GetJobId(), "notes": notesForJobFile(made.GetNotes())})
}

// forJobFile spells the settings that a message recommends as in a job file, because the web UI has no flags.
func forJobFile(message string) string {
	return remedy.SpellAdjust(remedy.JobFile.Spell(message), "add that to the job file, and submit it again")
}

// notesForJobFile applies forJobFile to each note. The result is never nil.
func notesForJobFile(notes []string) []string {
	spelled := make([]string, len(notes))
	for i, note := range notes {
		spelled[i] = forJobFile(note)
	}
	return spelled
}

// progress responds with the cluster's progress in preparing a submitted job.
func (s *server) progress(w http.ResponseWriter, r *http.Request) {
	p, err := s.conf.Progress(r.Context(), r.PathValue("id"))
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	answer(w, map[string]any{"doing": p.GetDoing(), "done": p.GetDone(), "total": p.GetTotal()})
}

// announce adds a job to the list of pending jobs while its files are still being uploaded.
func (s *server) announce(w http.ResponseWriter, r *http.Request) {
	const maxBytes = 16 << 20

	var upload struct {
		File, Doing string
		Done, Total int64
	}
	if err := json.NewDecoder(bodyOf(w, r, maxBytes)).Decode(&upload); err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("cannot read the upload's progress from the request: %w", err))
		return
	}

	job := &pb.SubmitRequest{RequestId: r.PathValue("id"), JobYaml: []byte(upload.File), FileName: "job.yaml"}
	progress := &pb.SubmissionProgressResponse{Doing: upload.Doing, Done: upload.Done, Total: upload.Total}
	if err := s.conf.Announce(r.Context(), &pb.AnnounceRequest{Job: job, Progress: progress}); err != nil {
		refuse(w, http.StatusConflict, err)
		return
	}
	answer(w, struct{}{})
}

// withdraw drops a job that is not queued yet. If the job is already queued, it responds with the job's ID.
func (s *server) withdraw(w http.ResponseWriter, r *http.Request) {
	queued, err := s.conf.Withdraw(r.Context(), r.PathValue("id"))
	if err != nil {
		refuse(w, http.StatusConflict, err)
		return
	}
	answer(w, map[string]string{"id": queued})
}

// job responds with whether the cluster has deleted the job of a recorded run.
func (s *server) job(w http.ResponseWriter, r *http.Request) {
	answer(w, map[string]bool{"deleted": s.conf.Deleted != nil && s.conf.Deleted(r.Context(), r.PathValue("id"))})
}

// steer returns the handler that cancels or resumes a job.
func (s *server) steer(resume bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := s.conf.Cluster.Steer(r.Context(), r.PathValue("id"), resume); err != nil {
			refuse(w, http.StatusConflict, err)
			return
		}
		answer(w, struct{}{})
	}
}

// download responds with the trained model of a job. If the transfer fails midway, the browser detects that from the
// Content-Length header.
func (s *server) download(w http.ResponseWriter, r *http.Request) {
	begun := false
	err := s.conf.Model(r.Context(), r.PathValue("id"), r.URL.Query().Has("unfinished"), func(size int64) io.Writer {
		begun = true
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
		return w
	})
	if err != nil && !begun {
		refuse(w, http.StatusNotFound, err)
	}
}
