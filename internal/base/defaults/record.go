package defaults

// Key is the path under which job.Spec.With stores a [Record], and job.Spec.Value returns it. It is not a field,
// so the record is in no canonical form and in no hash.
const Key = "#defaults"

// Record says what resolving has done to a job. Copies of a job share its maps and slices, so those never change.
type Record struct {
	// Mark is the only part that a job file keeps.
	Mark
	// Chosen has the settings that the user has not named, by path.
	Chosen map[string]Setting
	// Reasons are those that rules have given in the current stage, for a path and all below it. One without
	// an origin gets that of the stage.
	Reasons map[string]Setting
	// Settings has all settings of a job before it got its normal form, which leaves out defaults; otherwise it is nil.
	Settings []Setting
	// Notes say what else has changed because of a setting that the user has named.
	Notes []string
}

// Of returns the record of a job.
func Of(spec interface{ Value(path string) any }) Record {
	r, _ := spec.Value(Key).(Record)
	return r
}

// Setting is a field of a resolved job.
type Setting struct {
	Path   string `json:"path"`
	Value  string `json:"value"` // as YAML
	Origin Origin `json:"origin"`
	Reason string `json:"reason,omitempty"`
}

// Origin says who has chosen a setting.
type Origin string

// The origins.
const (
	User       Origin = "user"
	StartModel Origin = "start model"
	Default    Origin = "default"
	Plan       Origin = "plan"
)
