package server

import "kvstore/server/command"

// SetOrderedPipelines says whether all commands of a strict connection take effect in their order.
func (s *Server) SetOrderedPipelines(on bool) { s.limits.ordered.Store(on) }

// keepsOrder reports whether the commands of the session take effect in their order, whatever their keys.
func (s *session) keepsOrder() bool {
	return s.server.limits.ordered.Load() && s.server.transactor != nil && !s.server.isSloppy(s.client.Levels)
}

// awaitsOrder reports whether a command has to wait for the earlier ones.
func (s *session) awaitsOrder(cmd *command.Command) bool {
	return cmd.Local == nil && s.series == nil && s.keepsOrder() && s.flow.awaitIdle(s.pipeline.pending)
}
