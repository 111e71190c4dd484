package runs

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
)

// This file removes from a run everything that may quote its training data. A coordinator shows the rest, such as the
// settings and the metrics, to users who may not read those data.

// HiddenReason replaces the explanation of why a job has failed or was cancelled. The original may quote a record, as
// in an error about a value or in the exception of a client's data loader.
const HiddenReason = "only its owner and the administrators can see why"

// HiddenExamination replaces the evaluation of a model, which contains class names, records and generated answers.
const HiddenExamination = `{"private":true}`

// explainsFailure reports whether the reason of a job in the given state must be replaced with HiddenReason.
func explainsFailure(state string) bool { return state == "failed" || state == "cancelled" }

// Redact removes the run's log, whose warnings may quote records, and the explanation of a failure.
func (r *Run) Redact() {
	r.Events = nil
	if explainsFailure(r.Job.State) {
		r.Job.Reason = HiddenReason
	}
	if r.Job.Error != "" {
		r.Job.Error = HiddenReason
	}
}

// RedactJobFile removes the tokens of the shared prefix from a job file. They spell out the text with which the training
// records begin, such as a system prompt. The result is still a valid job, which finds its prefix in the data again.
func RedactJobFile(text []byte) []byte {
	fields := topLevelFields(text)
	for i, field := range fields {
		if bytes.HasPrefix(field, []byte("shared_prefix:")) && bytes.Contains(field, []byte("tokens")) {
			lineEnd := field[len(bytes.TrimSuffix(field, []byte("\n"))):]
			fields[i] = append([]byte("shared_prefix: true"), lineEnd...)
		}
	}
	return bytes.Join(fields, nil)
}

// JobFor is like [Store.Job], but redacts the file unless seesData returns true for the run's owner.
func (s Store) JobFor(id string, seesData func(owner string) bool) ([]byte, error) {
	text, err := s.Job(id)
	if err != nil || seesData("") { // Only administrators see the data of runs without an owner, and they see all others too.
		return text, err
	}
	if run, err := s.read(id); err == nil && seesData(run.Job.Owner) {
		return text, nil
	}
	return RedactJobFile(text), nil
}

// TextFor returns the row's summary as JSON. It hides the explanation of a failure, unless seesData returns true for
// the run's owner.
func (r Row) TextFor(seesData func(owner string) bool) []byte {
	if seesData("") { // Only administrators see the data of runs without an owner, and they see all others too.
		return r.Text
	}
	var job struct{ State, Owner string } // Most rows stay as they are, so do not decode all their settings.
	if json.Unmarshal(r.Text, &job) != nil || !explainsFailure(job.State) || seesData(job.Owner) {
		return r.Text
	}

	s := r.Summary()
	s.Reason = HiddenReason
	text, _ := json.Marshal(s) // This cannot fail, because the summary has just been read from JSON.
	return text
}

// NetworkOnly reduces the description of a job (prepare.About, as JSON) to its network. The description of the data
// lists class names and frequent values. Fields that are not known to be harmless are removed too.
func NetworkOnly(about []byte) []byte {
	var fields map[string]json.RawMessage
	if json.Unmarshal(about, &fields) != nil {
		return nil
	}
	network := []string{"input", "inputs", "layers", "parameters", "trained"}
	maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool { return !slices.Contains(network, name) })
	text, _ := json.Marshal(fields) // This cannot fail, because all fields are valid JSON.
	return text
}
