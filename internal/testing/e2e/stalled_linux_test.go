package e2e

import (
	"syscall"
	"testing"
)

// A local training waits for a worker that the machine has stopped running, and does not ask the user for more workers.
func TestLocalTrainingWaitsForAStalledWorker(t *testing.T) {
	c := newDesk(t).train().saving().children("worker", syscall.SIGSTOP)
	c.prints("rows-1  waiting").children("worker", syscall.SIGCONT)
	c.ends(0, "a worker process is not responding")
}
