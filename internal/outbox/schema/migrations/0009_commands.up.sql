-- Whether a compensation command has ended, so that one that has not comes back when JetStream's store is lost: outbox/commands.go.
-- No index may cover it, since it changes for itself.
alter table {{schema}}.outbox add column if not exists command_ended boolean;
