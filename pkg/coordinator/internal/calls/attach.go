package calls

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/cluster"
)

// A call is a user's request to train a job. When the user repeats a call, the new client takes over ("attaches to")
// the job of the earlier call, provided that the earlier client is gone. Two calls that run at the same time get a job
// each, because either client may stop or cancel its own job.
//
// Two requests are the same call if they have the same user, attach key, data and resolved settings. The number of
// workers may differ. A job that an earlier release resolved is found by what the user asked for; see
// submissions/upgraded.go.
//
// With the Python option fresh=True, a client starts over: it ends the earlier jobs that its call could attach to. It
// cannot end a job that still has a client, or that differs in its use of callbacks (Supervised) or in its plan for
// "machines: all". The replicated state does not record that a job was started with fresh=True. Any later job of a call
// may therefore supersede an earlier job, which means that the earlier job can no longer be taken over. A call that
// attaches to an older job than its newest gets a warning.

// Key hashes a string by which clients identify a repeated request (an attach key or a digest) to the fixed-length form
// that the replicated state stores. An empty string stays empty.
func Key(given string) string {
	if given == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(given))
	return hex.EncodeToString(sum[:16])
}

// isOpen reports whether a job is unfinished, or has a result that its client has not saved yet.
func isOpen(j *cluster.Job) bool { return !j.Phase.Ended() || j.AwaitsCollection() }

// mayContinue reports whether a repeated request could take the job over, or resume it after it was cancelled.
func mayContinue(j *cluster.Job) bool {
	return isOpen(j) || j.Phase == cluster.Cancelled && !j.Followed
}

// supersedes reports whether a newer job, the first argument, prevents clients from taking over an older job, the
// second. Both jobs must have been started by identical requests. The newer job supersedes the older one in any of
// these cases:
//
//   - The result of the newer job has been collected.
//   - The coordinators do not have the model of the older job.
//   - The jobs differ in their use of callbacks, or in their plan for "machines: all".
//
// A job from a client that does not support leases never supersedes another job.
func supersedes(later, j *cluster.Job) bool {
	return later.Call.Leased && (later.Call.Collected || j.LacksModel() || later.Supervised != j.Supervised || later.Call.Scale != j.Call.Scale)
}

// isSuperseded reports whether a newer job from an identical request prevents clients from taking over the job j. The
// slice all holds the jobs with j's owner and attach key, oldest first. The slice twins holds the jobs that are known
// to come from an identical request.
func isSuperseded(j *cluster.Job, all, twins []*cluster.Job) bool {
	return slices.ContainsFunc(all[slices.Index(all, j)+1:], func(later *cluster.Job) bool {
		return supersedes(later, j) && (slices.Contains(twins, later) || sameDigest(later, j))
	})
}

// sameDigest reports whether two jobs come from the same request, even if they were planned for different numbers of
// workers. It also compares the data manifests, because the request's digest does not distinguish
// cross-validation folds, or data that only the cluster has.
func sameDigest(a, b *cluster.Job) bool {
	return a.Call.Digest != "" && a.Call.Digest == b.Call.Digest &&
		slices.EqualFunc(a.TextFields(), b.TextFields(), func(x, y cluster.TextField) bool {
			return x.Inline == &a.Spec || x.Inline == &a.About || x.Blob() == y.Blob()
		})
}

// MayAttach reports whether a request might take over existing work instead of needing a new job. That is possible if
// the user has other work with the same attach key: an unfinished job, a job whose result has not been saved yet, or a
// submission in preparation.
func MayAttach(s *cluster.State, user, attachKey string) bool {
	prepares := func(u *cluster.Submission) bool {
		return attachKey != "" && u.AttachKey == Key(attachKey) && u.Owner == user && u.Phase == cluster.Preparing
	}
	return slices.ContainsFunc(s.OfCaller(user, Key(attachKey)), isOpen) || slices.ContainsFunc(s.Submissions(), prepares)
}

// MayRepeat reports whether a submission might be a repetition of an open job (see isOpen) or of another submission.
// This can be the case even if the digest of its request and data differs, or is not known yet.
//
// Only a full validation of the submission can settle that. The validation is therefore allowed even if the owner has
// reached a quota, but only for one such submission per job at a time.
func MayRepeat(s *cluster.State, u *cluster.Submission) bool {
	isAlike := func(name string, settings []string) bool {
		return name == u.Name && !contradict(settings, u.Settings)
	}

	repeats := slices.ContainsFunc(s.OfCaller(u.Owner, u.AttachKey), func(j *cluster.Job) bool { return isOpen(j) && isAlike(j.Name, j.Settings) })
	for _, other := range s.Submissions() {
		if u.AttachKey == "" || other.AttachKey != u.AttachKey || other.Owner != u.Owner || other.Phase.Ended() || !isAlike(other.Name, other.Settings) {
			continue
		}
		if other.MayAttach {
			return false
		}
		repeats = repeats || other.Phase == cluster.Preparing
	}
	return repeats
}

// contradict reports whether two lists of "field=value" settings give the same field different values. It ignores the
// fields that only select workers.
func contradict(a, b []string) bool {
	first := lastValues(a)
	for field, value := range lastValues(b) {
		if other, isSet := first[field]; isSet && other != value && !choosesWorkers(field) {
			return true
		}
	}
	return false
}

// KeepsSettings reports whether every field that an earlier list of "field=value" settings sets is also set by a later
// list. It ignores the fields that only select workers.
func KeepsSettings(earlier, later []string) bool {
	now := lastValues(later)
	for field := range lastValues(earlier) {
		if _, isSet := now[field]; !isSet && !choosesWorkers(field) && field != "version" {
			return false
		}
	}
	return true
}

func choosesWorkers(field string) bool {
	return strings.HasPrefix(field, "workers") || strings.HasPrefix(field, "scale")
}

// lastValues maps each field in a list of "field=value" settings to the last value that it is given. Long values are
// truncated.
func lastValues(settings []string) map[string]string {
	const compared = 100 // Compare only this many bytes, because a submission stores long settings in truncated form.
	values := map[string]string{}
	for _, s := range settings {
		field, value, _ := strings.Cut(s[:min(len(s), compared)], "=")
		values[field] = value
	}
	return values
}

// ByInput finds the job of a repeated request by the digest of the request and its data (Call.Input). It returns the
// newest job with the given user, attach key and digest that is unfinished or has an unsaved result, or nil. attachKey
// must already be hashed with [Key].
func ByInput(s *cluster.State, user, attachKey, input string) *cluster.Job {
	for _, j := range slices.Backward(s.OfCaller(user, attachKey)) {
		if input != "" && j.Call.Input == input && isOpen(j) {
			return j
		}
	}
	return nil
}

// Request is a client's request to submit a job (pb.SubmitRequest) or to describe the available workers
// (pb.SurveyRequest).
type Request interface {
	GetAttachKey() string
	GetCallDigest() string
	GetResumeCancelled() bool
}

// Continuable returns the jobs with the same owner, attach key and name as op that a repeated request could take over
// or resume, newest first.
func Continuable(s *cluster.State, op *cluster.Submit) (jobs []*cluster.Job) {
	for _, j := range slices.Backward(s.OfCaller(op.Owner, op.AttachKey)) {
		if j.Name == op.Name && mayContinue(j) {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// Planned returns the earlier job that a repeated request with "machines: all" could continue, or nil if there is none.
// To continue that job, the request must reuse the job's plan for the number of machines (Call.Scale). Jobs whose plan
// is listed in tried are skipped.
func Planned(s *cluster.State, user string, r Request, tried ...string) *cluster.Job {
	digest, newest := Key(r.GetCallDigest()), true
	all := s.OfCaller(user, Key(r.GetAttachKey()))
	for _, j := range slices.Backward(all) {
		if digest == "" || j.Call.Digest != digest || j.Call.Scale == "" || slices.Contains(tried, j.Call.Scale) {
			continue
		}
		continues := isOpen(j) && (newest || !j.LacksModel()) || newest && r.GetResumeCancelled() && j.Phase == cluster.Cancelled
		if continues && !isSuperseded(j, all, nil) {
			return j
		}
		newest = false
	}
	return nil
}

// Attach looks for an existing job that duplicates a newly submitted one, and hands that job over to the new client. It
// returns the job's id. The result retry is true if this very request (by request id) has already been given the job.
//
// If the id is empty, there is no such job, and the caller must propose the Submit operation. In that case Attach may
// have set op.Resumes, so that the operation resumes a cancelled job.
func (c *Clients) Attach(ctx context.Context, op *cluster.Submit, resumeCancelled bool) (id string, retry bool, err error) {
	compared, lost := map[string]bool{}, map[string]bool{}
	for {
		all, twins := c.twins(ctx, op, compared)
		if ctx.Err() != nil {
			return "", false, ctx.Err()
		}
		if i := slices.IndexFunc(twins, func(j *cluster.Job) bool { return op.RequestID != "" && j.RequestID == op.RequestID }); i >= 0 {
			return twins[i].ID, true, nil
		}

		// Keep only the jobs that the new client could take over.
		open := slices.DeleteFunc(slices.Clone(twins), func(j *cluster.Job) bool {
			return !canServe(op, j) || isSuperseded(j, all, twins) || c.isLost(ctx, op, j, lost)
		})
		if ctx.Err() != nil {
			return "", false, ctx.Err()
		}

		// Take the newest job whose client is gone.
		claimed, inDoubt := c.claim(open, time.Now())
		if claimed != nil {
			warnOfLater(op, claimed, twins[0])
			return claimed.ID, false, c.propose(op.AttachTo(claimed.ID))
		}
		if !inDoubt {
			if resumeCancelled && len(twins) > 0 && twins[0].Phase == cluster.Cancelled && !twins[0].Followed && !isSuperseded(twins[0], all, twins) {
				op.Resumes = c.Resumption(twins[0])
			}
			return "", false, nil
		}

		// A job's client has disconnected only just now, and may still return. Wait to see whether it does.
		if err := ctxtime.Sleep(ctx, Grace/10); err != nil {
			return "", false, err
		}
	}
}

// warnOfLater handles a repeated request that takes over an existing job. If an identical request has started a newer
// job than that one, it adds a warning for the user to the Submit operation.
func warnOfLater(op *cluster.Submit, claimed, newest *cluster.Job) {
	if claimed != newest && newest.Call.Leased {
		op.Notes = append(op.Notes, fmt.Sprintf("warning: an identical training call also started the job %s, which is newer than %s. If you meant to start over with fresh=True, cancel %[2]s or discard its result, and repeat the call", newest.ID, claimed.ID))
	}
}

// isLost reports whether a job has succeeded but no machine has its model any more. If so, it adds a warning for the
// user to the Submit operation. The last argument caches the answers by job id.
func (c *Clients) isLost(ctx context.Context, op *cluster.Submit, j *cluster.Job, known map[string]bool) bool {
	if _, asked := known[j.ID]; !asked && j.LacksModel() {
		known[j.ID] = !c.FindModel(ctx, j)
		if known[j.ID] {
			op.Notes = append(op.Notes, "warning: an identical training call has already finished as job "+j.ID+", but no running machine has that model, so it is trained again")
		}
	}
	return known[j.ID]
}

// canServe reports whether the client that submitted op is able to take over the job j, which an identical request has
// started. A client with callbacks can take over only a job with callbacks, and vice versa.
func canServe(op *cluster.Submit, j *cluster.Job) bool {
	if !isOpen(j) || j.Phase.Ended() && !op.Call.Leased {
		return false
	}
	return j.Supervised == op.Supervised
}

// maxComparisons limits the number of earlier jobs that are checked for being a differently written form of the
// submitted job file. Each check starts a child process, and most of these jobs turn out to have different settings.
// The limit applies to jobs that have the same data and number of workers as the request.
const maxComparisons = 8

// twins finds the earlier jobs that duplicate a newly submitted job, and returns them newest first. It also returns all
// jobs with the same owner and attach key, oldest first. The last argument caches the results of sameSettings by job
// id.
func (c *Clients) twins(ctx context.Context, op *cluster.Submit, compared map[string]bool) (all, twins []*cluster.Job) {
	var exact []*cluster.Job
	c.Read(func(s *cluster.State) { all, exact = s.OfCaller(op.Owner, op.AttachKey), s.Twins(op) })
	isTwin := func(j *cluster.Job) bool {
		if slices.Contains(exact, j) {
			return true
		}
		if _, known := compared[j.ID]; !known && op.SameData(j) && op.Lanes == j.Lanes {
			compared[j.ID] = c.sameSettings(ctx, op, j, len(compared) < maxComparisons)
		}
		return compared[j.ID]
	}

	// Find the oldest matching job that the request could continue.
	oldest := len(all)
	for i, j := range slices.Backward(all) {
		if mayContinue(j) && isTwin(j) {
			oldest = i
		}
	}

	// Comparing job files is expensive. A job that cannot be continued matters only because it may supersede an older
	// job, so skip the comparison for jobs that are older than the oldest job found above.
	for i, j := range slices.Backward(all) {
		if slices.Contains(exact, j) || i >= oldest && isTwin(j) {
			twins = append(twins, j)
		}
	}
	return all, twins
}

// sameSettings reports whether the job j and the submission op train the same model, although their job files differ.
// It allows for j's file having been resolved by another release, or for a different number of workers. If anySpelling is
// set, it also allows for the same settings being written differently. If the files cannot be read or compared, the
// result is false.
func (c *Clients) sameSettings(ctx context.Context, op *cluster.Submit, j *cluster.Job, anySpelling bool) bool {
	now, err := c.Text(ctx, op.Spec, op.Texts.Spec)
	if err != nil {
		return false
	}
	then, err := c.Text(ctx, j.Spec, j.Texts.Spec)
	if err != nil {
		return false
	}

	// If another client has attached to the job before, it may have changed the job's worker limits. The job file then
	// has different limits than the job.
	resized := j.MinWorkers != op.MinWorkers || j.MaxWorkers != op.MaxWorkers || j.Call.Attached
	return (defaults.MarkOf(now) != defaults.MarkOf(then) || resized || anySpelling) && c.SameSettings(ctx, now, then)
}
