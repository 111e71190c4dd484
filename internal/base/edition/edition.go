// Package edition defines the versions of the numerics, which are called editions. A job states its edition, much as a
// Go module states its language version. A fully configured (resolved) job produces the same model file in every
// release that supports its edition. Checkpoints record the edition that computed them, and a job runs only on workers
// that support its edition.
//
//	edition  releases
//	1 to 4   0.1 and 0.2, whose models do not record their job
//	5 to 8   0.3 to 0.6; their jobs are now computed as in edition 9
//	9        from 0.7 on
//	10       from 0.8 on
//	11       from 0.9 on: the numerics of 10, for jobs with fields that 0.8 lacks
//	12       from 0.10 on: likewise, with fields that 0.9 lacks
//	13       from 0.11 on: likewise, with fields that 0.10 lacks
//	14       from 0.12 on
//	15       from 0.13 on
//
// Since release 0.12, only a change of the arithmetic makes a new edition. A new job field raises the job's feature
// level instead (see buildinfo.FeatureLevel), which is not hashed.
//
// # Changing a result
//
// Every change gets a [Difference] constant and a row in the table of differences.
//
// To improve the numerics, set Newest to the feature level of the coming release, and mark the row as kept. Editions
// may therefore skip numbers. The code keeps both behaviors, and chooses between them by calling Difference.In
// with the job's edition. New jobs are given the new edition, and resolved jobs keep theirs.
//
// A wrong result is corrected in all editions. Its row is not marked as kept, and its until field is the newest
// released edition. Users who verify or continue an affected job are then told about the change.
package edition

const (
	// First is the oldest edition (version of the numerics) that this program supports. It is also assumed for a fully
	// configured job that states no edition.
	First = 9
	// Newest is the newest numerics edition that this program supports.
	Newest = 15
)

// Numerics returns the oldest edition that computes the same results as the given edition. Editions 11 to 13 only
// added job fields.
func Numerics(edition int) int {
	if 11 <= edition && edition <= 13 {
		return 10
	}
	return edition
}

// Job holds the properties of a job that determine which changes to the numerics affect it.
type Job struct {
	// Kinds is the set of the layer, operation, loss and optimizer kinds that the job uses.
	Kinds map[string]bool
	// Format is the job's data format. It is "csv" for every kind of table.
	Format string
	Lanes  int

	Mixed              bool
	QuantizedGradients bool
	LocalSteps         bool
	// QuantizedStart is true if the job starts from existing weights and uses int8 or mixed precision.
	QuantizedStart bool
	// SingleRecordBatch means that some step may have only one record.
	SingleRecordBatch bool
}

// In reports whether this change to the numerics is in effect for jobs of the given edition (version of the numerics).
func (d Difference) In(edition int) bool {
	row := table()[d]
	return !row.kept || edition > row.until
}

// Since returns the first numerics edition in which every model was computed with this change in effect.
func (d Difference) Since() int { return table()[d].until + 1 }

// Touches reports whether this change to the numerics can affect the result of the given job.
func (d Difference) Touches(j Job) bool { return table()[d].touches(j) }

// Reasons explains why this program may train a job to different weights than an earlier release did. The first
// argument is the version of the numerics that the earlier release used. Reasons returns one sentence for each relevant
// change.
func Reasons(edition int, j Job) []string { return reasons(edition, j, false) }

// RecordReasons is like Reasons, but explains why this program may encode a job's data files into different records
// than the earlier release did.
func RecordReasons(edition int, j Job) []string { return reasons(edition, j, true) }

func reasons(edition int, j Job, records bool) (texts []string) {
	for d, row := range table() {
		if !row.kept && edition <= row.until && row.records == records && Difference(d).Touches(j) {
			texts = append(texts, "since release "+row.release+", "+row.change)
		}
	}
	return texts
}
