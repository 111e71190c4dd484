package modelcmd

import (
	"github.com/lockstep-ml/lockstep/internal/history/provenance"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// asTrained fills in a job file's unspecified settings with the values that were used when a model was trained.
// Applying today's defaults instead could produce a different network or different columns.
func asTrained(f jobfile.File, p *model.Provenance) *jobfile.File {
	// If decoding fails, the file is returned unchanged, and the caller gets the error when it reads the file.
	given, _, err := f.Decode()
	if err != nil || p == nil || given.Pinned() {
		return &f
	}
	if resolved, ok := provenance.Resolve(f.Reader, p, given); ok {
		f.Content, f.Overrides = resolved.Canonical(), nil
	}
	return &f
}
