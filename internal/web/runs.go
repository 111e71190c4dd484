package web

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/http"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

// seesData returns a function that reports whether the request's user may read the data of an owner's runs.
func (s *server) seesData(r *http.Request) func(owner string) bool {
	return func(owner string) bool { return s.conf.SeesData == nil || s.conf.SeesData(r.Context(), owner) }
}

// list responds with all runs, with the runs that have changed since an earlier response, or with a limited number of
// the newest runs. The response includes the total number of runs, from which the web UI can tell whether its own list
// is complete and has no deleted runs.
func (s *server) list(w http.ResponseWriter, r *http.Request) {
	limit, err := strconv.Atoi(cmp.Or(r.FormValue("limit"), "0"))
	if err != nil || limit < 0 {
		refuse(w, http.StatusBadRequest, fmt.Errorf("the URL parameter limit must be a number of runs, but it is %q", r.FormValue("limit")))
		return
	}
	var found runs.Listing
	if limit > 0 {
		found, err = s.index.Newest(limit)
	} else {
		found, err = s.index.Since(r.FormValue("since"))
	}
	if err != nil {
		refuse(w, http.StatusInternalServerError, err)
		return
	}
	// Build the response by concatenating the cached JSON summary of each run. With ten thousand runs, json.Marshal
	// would take longer than the rest of the request.
	size := 200
	for _, r := range found.Rows {
		size += len(r.Text) + 1
	}
	text := fmt.Appendf(make([]byte, 0, size), `{"total":%d,"cluster":%t,"at":%q,"runs":[`, found.Total, s.conf.Cluster != nil, found.At)
	seesData := s.seesData(r)
	for i, row := range found.Rows {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(text, row.TextFor(seesData)...)
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(text, "]}"...)) // An error means that the browser has disconnected.
}

// run responds with the details and the job file of one run.
func (s *server) run(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("id")
	found, err := s.conf.Runs.Open(id)
	if err != nil {
		refuse(w, http.StatusNotFound, err)
		return
	}
	file, err := s.conf.Runs.JobFor(found.ID, s.seesData(r))
	if err != nil {
		refuse(w, http.StatusNotFound, err)
		return
	}
	if !s.seesData(r)(found.Job.Owner) {
		found.Redact()
	}

	details := map[string]any{"run": found, "summary": found.Summary(), "file": string(file)}
	if s.conf.Cluster == nil { // A cluster keeps the model of the best trial, so nobody needs to train it again.
		details["train_command"] = s.conf.Runs.TrainCommand(found)
	}
	answer(w, details)
}

// model responds with the description of a run's network and data, and with the error analysis of its model. Each is
// null if it does not exist. The response's "pending" field means that the analysis can be computed by repeating the
// request with the parameter examine.
func (s *server) model(w http.ResponseWriter, r *http.Request) {
	about, examination := s.conf.Runs.Description(r.PathValue("id"))
	found, owner := map[string]any{"about": about}, ""
	if run, err := s.conf.Runs.Open(r.PathValue("id")); err == nil && run.ID == r.PathValue("id") {
		owner = run.Summary().Owner
		switch {
		case examination != nil || run.DataRoot == "":
		case s.conf.Examine == nil:
			found["problem"] = "the model is not analyzed while training is running, because that would take memory from it; open this run with `lockstep ui`"
		case !r.URL.Query().Has("examine"):
			found["pending"] = true
		default:
			if examination, err = s.conf.Examine(r.Context(), run); err != nil {
				found["problem"] = err.Error()
			}
		}
	}

	if !s.seesData(r)(owner) {
		found["about"] = json.RawMessage(runs.NetworkOnly(about))
		examination = json.RawMessage(runs.HiddenExamination)
	}
	found["examination"] = examination
	answer(w, found)
}

// maxCompared is the maximum number of runs in one comparison.
const maxCompared = 50

// compare responds with the settings in which the requested runs differ. It also compares their data, if the user may
// read those.
func (s *server) compare(w http.ResponseWriter, r *http.Request) {
	ids := r.URL.Query()["run"]
	if len(ids) > maxCompared {
		refuse(w, http.StatusBadRequest, fmt.Errorf("%d runs were selected, but at most %d can be compared", len(ids), maxCompared))
		return
	}
	var files [][]byte
	for _, id := range ids {
		text, err := s.conf.Runs.JobFor(id, s.seesData(r))
		if err != nil {
			refuse(w, http.StatusNotFound, fmt.Errorf("run %s: %w", id, err))
			return
		}
		files = append(files, text)
	}
	fields, err := runs.CompareSettings(files)
	if err != nil {
		refuse(w, http.StatusInternalServerError, err)
		return
	}

	if !slices.ContainsFunc(s.conf.Runs.Read(ids), func(run *runs.Run) bool { return !s.seesData(r)(run.Job.Owner) }) {
		fields = append(fields, s.conf.Runs.CompareData(ids)...)
	}
	answer(w, fields)
}

// Curves holds the per-step measurements of a run, with one list of values for each metric.
type Curves struct {
	Steps  []int64            `json:"steps"` // step numbers, counted across all epochs
	Values map[string][]value `json:"values"`
}

// value is a float that is marshaled with only six digits, which is enough for a plot.
type value float32

// MarshalJSON writes the number, or null if it is NaN or infinite.
func (v value) MarshalJSON() ([]byte, error) {
	if v-v != 0 { // NaN or infinite
		return []byte("null"), nil
	}
	return strconv.AppendFloat(nil, float64(v), 'g', 6, 32), nil
}

// steps responds with the per-step measurements of a run. The query parameter "after" holds a step number, and only
// later steps are included.
func (s *server) steps(w http.ResponseWriter, r *http.Request) {
	after, err := strconv.ParseInt("0"+r.FormValue("after"), 10, 64)
	if err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("the URL parameter after must be a step number, but it is %q", r.FormValue("after")))
		return
	}
	points, err := s.conf.Runs.Steps(r.PathValue("id"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // A run that has just begun has no steps file yet.
		refuse(w, http.StatusInternalServerError, err)
		return
	}
	answer(w, curves(points, after))
}

func curves(points []jobjson.Point, after int64) Curves {
	c := Curves{Steps: []int64{}, Values: map[string][]value{}}
	for _, p := range points {
		if p.GlobalStep <= after {
			continue
		}
		c.Steps = append(c.Steps, p.GlobalStep)
		add := func(name string, v jobjson.Number) { c.Values[name] = append(c.Values[name], value(v)) }
		add("loss", p.Loss)
		add("learning_rate", p.LearningRate)
		add("records_per_second", measured(p.RecordsPerSecond))
		add("gradient_norm", measured(p.GradientNorm))
		for name, v := range p.Metrics {
			add(name, v)
		}
	}
	return c
}

// measured converts 0, which means that a value was not measured in a step, to NaN.
func measured(v jobjson.Number) jobjson.Number {
	if v == 0 {
		return jobjson.Number(math.NaN())
	}
	return v
}

// table responds with a run's steps.csv file, for use in other programs.
func (s *server) table(w http.ResponseWriter, r *http.Request) {
	f, err := s.conf.Runs.Table(r.PathValue("id"))
	if err != nil {
		refuse(w, http.StatusNotFound, err)
		return
	}
	defer f.Close()
	w.Header().Set("Content-Type", "text/csv")
	_, _ = io.Copy(w, f) // An error means that the browser has disconnected.
}

// remove deletes a run that has ended.
func (s *server) remove(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("id")
	found, err := s.conf.Runs.Open(id)
	if err == nil && !found.Ended() {
		err = fmt.Errorf("run %s is still running: stop its training before you delete it", id)
	}
	if err == nil {
		err = s.conf.Runs.Delete(id)
	}
	if err != nil {
		refuse(w, http.StatusConflict, err)
		return
	}
	answer(w, struct{}{})
}
