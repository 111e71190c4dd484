package tuning

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// Searches that start from the same job file, such as the points of a sweep, have the same default study file. The first
// search gets that file. Each other search gets one whose name contains a digest of the search, and finds it again by
// that name.

// digest identifies the search by what the user has asked for, apart from the number of trials.
func (t *Tuning) digest() string {
	plan := *t.Plan
	plan.Trials = 0
	return fmt.Sprintf("%.4x", sha256.Sum256(fmt.Appendf(nil, "%s %+v", t.File.CallDigest(), plan)))
}

// claimStudy chooses the search's study file, and keeps other searches from using it until the lease is closed.
func (t *Tuning) claimStudy() (*filelock.Lease, error) {
	if t.DefaultStudy {
		digest := t.digest()
		own := strings.TrimSuffix(t.StudyFile, ".study.json") + "." + digest
		stored, _, _ := search.Begun(t.StudyFile)
		_, missing := os.Lstat(own + ".study.json")

		// Outside a launch, the file of a search that is not running probably means that the user has changed the job.
		// The study then refuses to go on.
		isTaken := stored.Digest != digest && (missing == nil || t.On.Launch != nil && stored.Digest != "")
		if !isTaken {
			if lease, err := leaseStudy(t.StudyFile); !errors.Is(err, filelock.ErrLocked) {
				return lease, err
			}
		}

		fmt.Fprintf(t.On.Log, "lockstep: %s is used by another search, so this one keeps its trials in %s.study.json\n", t.StudyFile, own)
		t.StudyFile = own + ".study.json"
		if t.Origin != nil {
			t.Out = own + ".best.yaml"
		}
	}

	lease, err := leaseStudy(t.StudyFile)
	if errors.Is(err, filelock.ErrLocked) {
		err = usererr.Usage(fmt.Errorf("another search is running and writes to %s; wait for it, or name another file with --study", t.StudyFile))
	}
	return lease, err
}

// leaseStudy locks a study file. Unlike a file lock, a lease leaves no file behind. Its name is hidden, so that a job
// that trains on the folder does not read it.
func leaseStudy(file string) (*filelock.Lease, error) {
	return filelock.TryLease(filepath.Join(filepath.Dir(file), "."+filepath.Base(file)))
}
