package modelcmd

import (
	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/provenance"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// asTrained returns a job file with what it leaves open filled in as it was for a model. Resolving it
// again would use today's defaults, and so give another network or other columns.
func asTrained(f jobfile.File, p *model.Provenance) *jobfile.File {
	given, _, err := f.Decode() // Read reports the error
	if err != nil || p == nil || given.Pinned() {
		return &f
	}
	if resolved, ok := provenance.Resolve(f.Reader, p, given); ok {
		f.Content, f.Overrides = resolved.Canonical(), nil
	}
	return &f
}
