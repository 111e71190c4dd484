package cluster

import "strings"

// causeOfOldReason derives a Cause from the text of j.Reason, because log versions up to 5 recorded no Cause. Replaying
// such a log must always give the same state, so this function must never change.
func causeOfOldReason(j *Job) (c Cause) {
	text := j.Reason
	if i := strings.LastIndex(text, " ("); i >= 0 && strings.HasSuffix(text, ")") {
		c.Fault = text[i+2 : len(text)-1]
	}
	c.ClientLost = strings.Contains(text, "waiting for its client, which is not connected")

	switch client := strings.Contains(text, "waiting for its client"); {
	case client && strings.Contains(text, "the batch of step"):
		c.Kind, c.Step = AwaitsBatch, j.Feed.Next+1
	case client:
		c.Kind, c.Epoch = AwaitsCallback, j.Cursor.Epoch
	case strings.Contains(text, "waiting for memory: "):
		c.Kind = AwaitsMemory
	case strings.Contains(text, "the others work on other jobs"):
		c.Kind = awaitsOtherJobs
	case strings.HasPrefix(text, "ready: "):
		c.Kind = workersReady
	}
	return c
}
