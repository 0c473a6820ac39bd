package server

import (
	"ayder/api"
	"ayder/internal/remote"
	"ayder/link"
	"ayder/link/edges"
	"ayder/push"
)

// pushRequests is how many requests push may have open. About as many connections may be idle beside them.
func pushRequests(o *Options) int {
	if o.Config.SigningKeyFile == "" {
		return 0
	}
	return o.shareOfFiles(8, o.Config.Budget().Share(push.RequestsMax))
}

// loadOutgoing reads the files for the requests that the server makes itself.
func (s *secrets) loadOutgoing(o *Options) (err error) {
	if s.remotes, err = remote.Open(s.files, s.c.RemotesFile); err != nil {
		return err
	}
	s.warnOfRemotes()
	if err := s.loadRoutes(o); err != nil {
		return err
	}
	s.links = link.New(link.Options{
		Remotes: s.remotes, Clock: s.clock, Memory: s.c.Budget(),
		MessageBytes: int(api.MessageBytesMax(s.c.BodyBytesMax, s.c.HeadBytesMax)),
	})
	s.edges = edges.New(s.clock, s.c.Budget())
	s.push, err = push.New(push.Options{
		Remotes: s.remotes, Public: s.c.PushPublic, KeyFile: s.c.SigningKeyFile, Requests: pushRequests(o),
		Files: s.files, Clock: s.clock,
	})
	return err
}

func (s *secrets) reloadRemotes() error {
	err := s.remotes.Reload()
	if err == nil {
		s.warnOfRemotes()
	}
	return err
}

func (s *secrets) warnOfRemotes() {
	for _, warning := range s.remotes.Warnings() {
		s.logger.Warn(warning)
	}
}
