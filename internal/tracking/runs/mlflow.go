package runs

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/goccy/go-yaml"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// MLflow exports runs to a folder with the layout of MLflow's file store:
//
//	EXPERIMENT/meta.yaml      one experiment for the runs of each job name
//	EXPERIMENT/RUN/meta.yaml
//	               params/    the fields of the job file, a file for each
//	               metrics/   a file for each, with a line for each value: time, value, step
//	               tags/      machine, build, and hash of the weights
//	               artifacts/job.yaml
//
// IDs are derived from names, so exporting a run again replaces its old copy.
type MLflow struct{ Dir string }

// These are MLflow's status codes for runs.
const (
	flowRunning  = 1
	flowFinished = 3
	flowFailed   = 4
	flowKilled   = 5
)

// Add exports one run from a store to the MLflow folder.
func (m MLflow) Add(s Store, r *Run) error {
	experiment, err := m.experiment(r)
	if err != nil {
		return err
	}
	steps, err := s.Steps(r.ID)
	if err != nil {
		return err
	}
	job, err := s.Job(r.ID)
	if err != nil {
		return err
	}
	folder := func(name string) string {
		sum := sha256.Sum256([]byte(name))
		return filepath.Join(m.Dir, experiment, hex.EncodeToString(sum[:16]))
	}
	dir := folder(r.exportName(folder))
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("export run %s: %w", r.ID, err)
	}
	params, err := flowParams(job)
	if err != nil {
		return fmt.Errorf("export run %s: %w", r.ID, err)
	}
	meta, err := r.flowMeta(dir, experiment, filepath.Base(dir))
	return errors.Join(err,
		writeAll(filepath.Join(dir, "params"), params),
		writeAll(filepath.Join(dir, "metrics"), r.flowMetrics(steps)),
		writeAll(filepath.Join(dir, "tags"), r.flowTags()),
		writeAll(filepath.Join(dir, "artifacts"), map[string]string{jobFile: string(job)}),
		writeAll(dir, map[string]string{submittedFile: r.submitted()}),
		writeAll(dir, map[string]string{"meta.yaml": meta})) // Write this last, because it makes MLflow see the run.
}

// experiment returns the ID of the MLflow experiment for a run's job name, and creates the experiment if it does not
// exist.
func (m MLflow) experiment(r *Run) (string, error) {
	all, err := filepath.Glob(filepath.Join(m.Dir, "*", "meta.yaml"))
	if err != nil {
		return "", fmt.Errorf("export to %s: %w", m.Dir, err)
	}
	for _, path := range all {
		var meta struct {
			Name string `yaml:"name"`
		}
		text, err := os.ReadFile(path)
		if err == nil && yaml.Unmarshal(text, &meta) == nil && meta.Name == r.Job.Name {
			return filepath.Base(filepath.Dir(path)), nil
		}
	}
	sum := sha256.Sum256([]byte(r.Job.Name))
	// Derive an ID with 18 digits, which is the length of the IDs that MLflow generates.
	id := strconv.FormatUint(1e17+binary.LittleEndian.Uint64(sum[:])%9e17, 10)
	dir := filepath.Join(m.Dir, id)
	now := time.Now().UnixMilli()
	meta, err := flowFile(dir, map[string]any{"name": r.Job.Name, "experiment_id": id, "creation_time": now, "last_update_time": now}, "artifact_location")
	return id, errors.Join(err, writeAll(dir, map[string]string{"meta.yaml": meta}))
}

// flowFile returns the text of an MLflow meta.yaml file with the given fields. It is written as JSON, which is valid
// YAML. flowFile adds one field with the URL of the artifact folder dir, and the last argument is the name of that
// field.
func flowFile(dir string, fields map[string]any, where string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	path := filepath.ToSlash(dir)
	if !strings.HasPrefix(path, "/") { // A Windows path such as C:/… needs a leading slash in a URL.
		path = "/" + path
	}
	fields[where] = (&url.URL{Scheme: "file", Path: path}).String()
	fields["lifecycle_stage"] = "active"
	text, err := encode(fields)
	return string(text), err
}

func (r *Run) flowMeta(dir, experiment, id string) (string, error) {
	status := flowRunning
	if r.Ended() {
		status = map[string]int{"succeeded": flowFinished, "failed": flowFailed}[r.Job.State]
		if status == 0 {
			status = flowKilled
		}
	}
	fields := map[string]any{
		"run_id": id, "run_uuid": id, "run_name": r.ID, "experiment_id": experiment, "status": status, "start_time": begun(r).UnixMilli(), "end_time": nil,
		"user_id": "", "source_type": 4, "source_name": "", "source_version": "", "entry_point_name": "", "tags": []string{},
	}
	if r.Ended() {
		fields["end_time"] = r.Job.EndedAt.UnixMilli()
	}
	return flowFile(filepath.Join(dir, "artifacts"), fields, "artifact_uri")
}

func (r *Run) flowTags() map[string]string {
	tags := map[string]string{
		"mlflow.runName": r.ID, "mlflow.source.type": "LOCAL", "mlflow.source.name": r.File,
		"lockstep.host": r.Machine.Host, "lockstep.version": r.Machine.Version, "lockstep.weights_sha256": r.Job.WeightsSHA256,
	}
	maps.DeleteFunc(tags, func(_, value string) bool { return value == "" })
	return tags
}

// longestName is the maximum length in bytes of a parameter name, as limited by MLflow and by file systems.
const longestName = 250

// flowParams converts the fields of a job file into MLflow parameters. Characters that MLflow does not allow in names
// are replaced with underscores.
func flowParams(job []byte) (map[string]string, error) {
	var tree any
	if err := yaml.Unmarshal(job, &tree); err != nil {
		return nil, fmt.Errorf("%s: %w", jobFile, err)
	}
	fields, params := map[string]string{}, map[string]string{}
	flatten(fields, "", tree)
	for name, value := range fields {
		name = strings.NewReplacer("[", ".", "]", "").Replace(name)
		name = strings.Map(func(c rune) rune {
			if unicode.IsLetter(c) || unicode.IsDigit(c) || strings.ContainsRune("_-. ", c) {
				return c
			}
			return '_'
		}, name)
		name = strings.ToValidUTF8(name[:min(len(name), longestName)], "")
		params[name] = strings.Join(strings.Fields(value), " ") // Collapse the value into one line.
	}
	return params, nil
}

// flowMetrics returns the contents of MLflow's metric files, using the same metric names as TensorBoard. The times of
// individual steps are not recorded, so all values get the time of the run's last update.
func (r *Run) flowMetrics(steps []jobjson.Point) map[string]string {
	files := map[string]*strings.Builder{}
	add := func(name string, value jobjson.Number, step int64) {
		if files[name] == nil {
			files[name] = &strings.Builder{}
		}
		fmt.Fprintf(files[name], "%d %s %d\n", r.UpdatedAt.UnixMilli(), strconv.FormatFloat(float64(value), 'g', -1, 64), step)
	}
	of := func(data string, loss *jobjson.Number, metrics jobjson.Metrics, step int64) {
		if loss == nil {
			return
		}
		add(data+"/loss", *loss, step)
		for name, value := range metrics {
			add(data+"/"+name, value, step)
		}
	}
	for _, p := range steps {
		of("train", &p.Loss, p.Metrics, p.GlobalStep)
		add("learning_rate", p.LearningRate, p.GlobalStep)
		add("records_per_second", p.RecordsPerSecond, p.GlobalStep)
		if p.GradientNorm != 0 {
			add("gradient_norm", p.GradientNorm, p.GlobalStep)
		}
	}
	for _, e := range r.Job.History {
		of("train_epoch", &e.TrainLoss, e.TrainMetrics, e.GlobalStep)
		of("validation", e.ValidationLoss, e.ValidationMetrics, e.GlobalStep)
		of("test", e.TestLoss, e.TestMetrics, e.GlobalStep)
	}
	texts := map[string]string{}
	for name, text := range files {
		texts[name] = text.String()
	}
	return texts
}

// writeAll writes files, whose names may have slashes, to a folder.
func writeAll(dir string, files map[string]string) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(files[name]), 0o666); err != nil {
			return err
		}
	}
	return nil
}
