// Package shortname defines the usual names of the settings that users change most often, such as lr and batch_size.
//
// A short name is accepted wherever the path of a job field is: in --set, in a search, in the overrides of Go and
// Python, and as a line of a job file. The flags --lr and --batch-size are overrides with these names.
package shortname

// RatePath is the path of the learning rate, whichever optimizer the job has. It is not a field of its own. Package job
// applies it to the job's optimizer, so that it becomes a path such as optimizer.adamw.lr.
const RatePath = "optimizer.lr"

// Expand returns the path that a short name stands for. It returns any other path unchanged.
func Expand(path string) string {
	switch path {
	case "lr":
		return RatePath
	case "batch_size":
		return "global_batch"
	}
	return path
}

// Guess returns the short name or the path that a user probably means by an unknown flag or field, or "" if there is none.
func Guess(word string) string {
	switch word {
	case "learning_rate", "learning-rate":
		return "lr"
	case "batch", "batch-size", "batch_size", "batchsize":
		return "batch_size"
	case "mode":
		return "model.mode"
	}
	return ""
}
