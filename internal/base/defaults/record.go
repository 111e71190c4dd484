package defaults

// Key is the pseudo-path under which job.Spec.With stores a [Record] and job.Spec.Value returns it. The path is not a
// job field, so the record affects neither the job's canonical text nor its hash.
const Key = "#defaults"

// Record describes how a job was resolved: which settings were filled in, and why. Copies of a job share the record's
// maps and slices, so they must never be modified.
type Record struct {
	// Mark says whether the job is resolved, and by which release. It is the only part of the record that is stored with
	// a job. For a job that is not resolved, Version is the release that its file names, or 0.
	Mark
	// LacksEdition is true for a resolved job from a file of releases 0.9 to 0.12 that states no edition. Those releases
	// left it out, so it must be derived from the job's network.
	LacksEdition bool
	// Chosen holds the settings that were chosen automatically and not by the user, keyed by field path.
	Chosen map[string]Setting
	// Reasons explains the automatic choices of the current stage of filling in defaults, keyed by field path. An entry
	// also covers all fields below its path. If an entry has no Origin, the stage's own Origin is used.
	Reasons map[string]Setting
	// Settings is the complete list of the job's settings, taken before normalization removed those that equal their
	// defaults. It is nil if the job has not been normalized.
	Settings []Setting
	// Notes describe the side effects that the user's explicit settings had on other settings.
	Notes []string
}

// Of returns the Record that a job carries of how its defaults were filled in.
func Of(spec interface{ Value(path string) any }) Record {
	r, _ := spec.Value(Key).(Record)
	return r
}

// Setting is one field of a fully configured job, with the origin of its value and the reason for it.
type Setting struct {
	Path   string `json:"path"`
	Value  string `json:"value"` // as YAML
	Origin Origin `json:"origin"`
	Reason string `json:"reason,omitempty"`
}

// Origin identifies who or what chose the value of a setting.
type Origin string

// These are the possible origins of a setting.
const (
	User       Origin = "user"
	StartModel Origin = "start model"
	Default    Origin = "default"
	Plan       Origin = "plan"
)
