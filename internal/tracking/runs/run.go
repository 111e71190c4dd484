package runs

import (
	"cmp"
	"encoding/json"
	"os"
	"runtime"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Run describes one training run, and is stored as run.json. JSON names may be added, but never changed.
type Run struct {
	ID string `json:"id"` // the name of the run's folder
	// Job is the state of the run's job. Its History is empty if the run was read for a list.
	Job jobjson.Job `json:"job"`
	// Result holds the metrics of the epoch that produced the model. It is nil until the first epoch has ended.
	Result *jobjson.Epoch `json:"result,omitempty"`
	// NewValues is the score on new values of a column whose groups explain the target. It is nil without such a column.
	NewValues *jobjson.NewValues `json:"new_values,omitempty"`
	// SecondsLeft estimates how long the job will still train. It is 0 if the job is not running, or its speed is unknown.
	SecondsLeft jobjson.Number `json:"seconds_left,omitempty"`
	// File is the path of the job file as the user gave it. Settings lists the --set overrides.
	File     string   `json:"file,omitempty"`
	Settings []string `json:"settings,omitempty"`
	// Trial is nil unless the run belongs to a hyperparameter search.
	Trial *Trial `json:"trial,omitempty"`
	// Model is the path of the model file, or "" if there is none.
	Model string `json:"model,omitempty"`
	// Advice tells the user how to continue the training if it has not succeeded. It is empty if that is unknown.
	Advice string `json:"advice,omitempty"`
	// DataRoot is set if the model's error analysis was not computed when training ended. The web UI then computes it
	// on demand from the data in this directory.
	DataRoot string `json:"data_root,omitempty"`
	// Follows is set if Job continues the training of an earlier job. ContinuedIn is the ID of a later run that
	// continues this run and includes its curves.
	Follows     Follows `json:"follows,omitzero"`
	ContinuedIn string  `json:"continued_in,omitempty"`

	Machine   Machine         `json:"machine"`
	Events    []jobjson.Event `json:"events,omitempty"`
	UpdatedAt time.Time       `json:"updated_at"`
}

// Machine describes the host and the build of lockstep that recorded a run.
type Machine struct {
	Host    string `json:"host"`
	System  string `json:"system"` // the operating system and architecture, such as linux/amd64
	Cores   int    `json:"cores"`
	Version string `json:"version"`
	Edition uint32 `json:"edition"`
}

// ThisMachine describes the current host and this build of lockstep.
func ThisMachine() Machine {
	host, _ := os.Hostname() // The host name stays empty if it is unavailable.
	return Machine{Host: host, System: runtime.GOOS + "/" + runtime.GOARCH, Cores: runtime.NumCPU(), Version: buildinfo.Version(), Edition: edition.Newest}
}

// Ended reports whether the training is over, whatever its outcome.
func (r *Run) Ended() bool { return r.Job.EndedAt != nil }

// Result returns the metrics of the model that a job delivers. They come from the last epoch, or from the best epoch if
// the job restores it. If no epoch beat the starting weights, such a job delivers those, and Result returns their
// evaluation. Result returns nil if no epoch has ended.
//
// If the job's result field is not set, the result is derived from the history. That is how the leader fills in the
// field.
func Result(j *pb.Job) *pb.EpochResult {
	history := j.GetHistory()
	if j.GetResult() != nil || len(history) == 0 {
		return j.GetResult()
	}

	result := Start(history)
	for _, e := range history {
		if e.GetKept() || !result.GetKept() {
			result = e
		}
	}
	if steps := history[len(history)-1].GetRefitSteps(); steps != result.GetRefitSteps() {
		result = proto.CloneOf(result)
		result.RefitSteps = steps
	}
	return result
}

// Start returns the evaluation of the weights that a job started from, or nil if the history has none.
func Start(history []*pb.EpochResult) *pb.EpochResult {
	if len(history) == 0 {
		return nil
	}
	return cmp.Or(history[len(history)-1].GetStart(), history[0].GetStart())
}

// Epochs returns the number of epochs that a history spans. That can exceed its length, because the history of a very
// long training keeps only some epochs.
func Epochs(history []*pb.EpochResult) int {
	if len(history) == 0 {
		return 0
	}
	return int(history[len(history)-1].GetEpoch()) + 1
}

// Since returns the results that follow the first n epochs of a history. If the model was calibrated at the end of the
// job, it returns the metrics from before the calibration. A caller that polls a job therefore sees the same values
// whether or not the job has ended in the meantime.
func Since(history []*pb.EpochResult, n int) []*pb.EpochResult {
	i := len(history)
	for i > 0 && int(history[i-1].GetEpoch()) >= n {
		i--
	}
	later := slices.Clone(history[i:])
	for k, e := range later {
		if u := e.GetUncalibrated(); u != nil {
			e = proto.CloneOf(e)
			e.TestLoss, e.TestMetrics, e.ValidationLoss, e.ValidationMetrics = u.TestLoss, u.TestMetrics, u.ValidationLoss, u.ValidationMetrics
			e.Uncalibrated, later[k] = nil, e
		}
	}
	return later
}

// SetNewValues adds the score on new values to a run that has ended.
func (s Store) SetNewValues(id string, n *jobjson.NewValues) error {
	r, err := s.read(id)
	if err != nil {
		return err
	}
	r.NewValues, r.UpdatedAt = n, time.Now().UTC()
	text, err := encode(r)
	if err != nil {
		return err
	}
	return replace(s.file(id, runFile), text)
}

// take copies the job's state and result, as reported by the cluster, into the run.
func (r *Run) take(j *pb.Job) {
	r.Job = jobjson.JobOf(j)
	if e := Result(j); e != nil {
		result := jobjson.EpochOf(e)
		r.Result = &result
	}
}

func encode(v any) ([]byte, error) {
	text, err := json.MarshalIndent(v, "", "  ")
	return append(text, '\n'), err
}
