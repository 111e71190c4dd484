package live

import (
	"slices"
	"sort"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// stepPoints holds the per-step metrics (points) of a job. The embedded Series downsamples a long job to bound its
// memory. If the client logs the loss of every step, the most recent points are also kept in full, in latest.
type stepPoints struct {
	runs.Series
	latest []*pb.StepPoint // holds at most 2 * runs.MaxSteps points
}

func (s *stepPoints) add(point *pb.StepPoint, whole bool) {
	s.Add(point)
	if !whole {
		s.latest = nil
		return
	}

	if len(s.latest) == 2*runs.MaxSteps {
		s.latest = slices.Delete(s.latest, 0, runs.MaxSteps)
	}
	if s.Last() == point { // Skip a point that the Series rejected because it repeats an earlier step.
		s.latest = append(s.latest, point)
	}
}

func (s *stepPoints) rollBack(rollbacks []int64) {
	if s.RollBack(rollbacks) {
		s.latest = nil
	}
}

// after returns the points of all steps after the given step.
func (s *stepPoints) after(step int64) []*pb.StepPoint {
	points := s.After(step)
	if len(s.latest) == 0 {
		return points
	}

	points = slices.DeleteFunc(points, func(p *pb.StepPoint) bool { return p.GlobalStep >= s.latest[0].GlobalStep })
	first := sort.Search(len(s.latest), func(i int) bool { return s.latest[i].GlobalStep > step })
	return append(points, s.latest[first:]...)
}
