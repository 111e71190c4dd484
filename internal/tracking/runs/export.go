package runs

import (
	"os"
	"path/filepath"
)

// submittedFile is a file in the folder of an exported run. It holds the time at which the run's job was submitted.
const submittedFile = "submitted"

// exportName returns the name under which a run is exported. The callback maps a name to its folder.
//
// Exporting a run again replaces its old copy. But every cluster numbers its jobs from 1, so the folder for the run's
// ID may hold another cluster's run. The time of submission is then added to the name.
func (r *Run) exportName(folder func(name string) string) string {
	old, err := os.ReadFile(filepath.Join(folder(r.ID), submittedFile))
	if err != nil || string(old) == r.submitted() {
		return r.ID
	}
	return r.ID + "-" + r.submitted()
}

func (r *Run) submitted() string {
	if r.Job.SubmittedAt == nil {
		return "unknown"
	}
	return r.Job.SubmittedAt.UTC().Format("20060102-150405")
}
