package jobfile

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Expansion records how "machines: all" in a job was replaced with concrete settings. When the same command is run
// again, it can thus reproduce the same job even if the cluster has changed.
type Expansion struct {
	Digest   string // Digest identifies the job as the user wrote it, together with its data files on this machine.
	Override string
	// Earlier is the id of the job from an earlier run of the same command, if this run has reused that job's
	// replacement for "machines: all".
	Earlier string
}

// expandMachines adds the override that replaces "machines: all", and decodes the job again.
func (f *File) expandMachines(ctx context.Context, spec *job.Spec) (*job.Spec, []byte, error) {
	if f.Survey == nil {
		return nil, nil, usererr.Usage(resolve.RefuseAllMachines(spec))
	}

	f.Expansion = Expansion{Digest: f.callDigest(spec, f.hashData(ctx, spec))}
	override, note, err := f.chooseScale(ctx, spec)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot plan the job for all machines of the cluster: %w", err)
	}

	f.Expansion.Override = override
	f.Overrides = append(slices.Clip(f.Overrides), override)
	pipe.Notify(f.Warnings(), "%s", note)
	return f.Decode()
}

// chooseScale returns the override that replaces "machines: all", and a note for the user. If an earlier run of the
// same command left a job on the cluster, that job's override is reused. Otherwise the override is computed from the
// cluster's current workers.
func (f *File) chooseScale(ctx context.Context, spec *job.Spec) (override, note string, err error) {
	if f.EarlierScale != nil {
		if id, override, err := f.EarlierScale(ctx, f.Expansion.Digest); err != nil || override != "" {
			f.Expansion.Earlier = id
			return override, fmt.Sprintf("reusing the plan for all machines from %s, which was submitted earlier with the same settings and data: %s", id, override), err
		}
	}

	if f.Workers, err = f.Survey(ctx, spec); err != nil {
		return "", "", err
	}
	override, note = resolve.ExpandMachines(spec, *f.Workers)
	return override, note, nil
}

// hashData returns the hashes of a job's data files, or nil if they are not all on this machine. It ignores errors,
// because they are reported later when the data is read.
func (f *File) hashData(ctx context.Context, spec *job.Spec) (hashes []string) {
	root, err := f.Root()
	if err != nil || f.EarlierScale == nil || spec.Data.Name != "" {
		return nil
	}
	data, err := prepare.DataFiles(ctx, spec, root)
	if err != nil {
		return nil
	}

	files, err := Hash(digest.With(ctx, spec.Data.Decoding.Cache), data, f.Warnings())
	if err != nil {
		return nil
	}
	for _, file := range files {
		hashes = append(hashes, file.SHA256)
	}
	return hashes
}

// CallDigest returns a digest that identifies the job that Load has read, as the user wrote it.
func (f *File) CallDigest() string {
	if f.Expansion.Digest != "" {
		return f.Expansion.Digest
	}
	return f.callDigest(f.Written, nil)
}

// callDigest returns a digest that identifies the job as the user wrote it, together with the hashes of its data files.
// It does not depend on the number of workers or on the data root.
func (f *File) callDigest(spec *job.Spec, hashes []string) string {
	parts := append(slices.Sorted(slices.Values(hashes)), spec.Workers.Labels)
	if unbounded, err := spec.With(job.Setting{Path: "workers"}); err == nil {
		spec = unbounded
	}
	parts = append(parts, string(resolve.Respelled(spec).Canonical()))

	if f.finetunes() { // The pretrained model and its overrides are not part of the job yet, so add them separately.
		parts = append(parts, f.Auto.Model)
		parts = append(parts, slices.DeleteFunc(slices.Clone(f.Overrides), func(o string) bool { return !setsModelField(o) })...)
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}
