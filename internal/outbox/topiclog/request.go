package topiclog

import "jetmesh/internal/engine/subscribers"

// noteCopyRequest stores an operator's request to copy for a subscriber beyond its room.
func (l *Log) noteCopyRequest(asked subscribers.Subscriber) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.all[asked.Consumer]; s != nil {
		s.request = asked.CopyRequests[l.Source]
		if l.owesCopies(s) {
			l.wakeBacklog.Send()
		}
	}
}

// owesCopies reports whether an open request asks for events beyond one of the subscriber's places.
func (l *Log) owesCopies(s *subscriber) bool {
	for eventType, through := range s.request.Through {
		if place, subscribed := s.places[eventType]; subscribed && place < min(through, l.heads[eventType]) {
			return s.request.Run == s.Run && l.Mesh.Now().Before(s.request.Until)
		}
	}
	return false
}

// fitsBatch reports whether the bounds allow another batch. A request lifts them, except those on parked copies, whose
// followers take up the stream that all consumers share.
func (l *Log) fitsBatch(s *subscriber) bool {
	return l.hasRoom(s.Consumer, &s.unsettled) || l.owesCopies(s) && !s.unsettled.tooManyParked(&l.Tuning)
}
