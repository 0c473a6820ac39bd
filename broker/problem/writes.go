package problem

// WriterExpects reports whether a producer gets over this refusal by itself: it has set a condition, or it repeats the
// write after an election. The others are worth telling the operator.
func WriterExpects(code string) bool {
	switch code {
	case UnexpectedOffset.Code, PositionMismatch.Code, Uncertain.Code, OutOfOrder.Code,
		NoLeader.Code, Starting.Code, NodeRemoved.Code, LeadershipLost.Code, CommitTimeout.Code, RoutesDiffer.Code:
		return true
	}
	return false
}
