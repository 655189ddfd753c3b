# Sidekiq with Sentinel, for sentinel_test.py. SENTINEL_PORTS has the ports, separated by spaces.
#
#     sidekiq -r ./sidekiq_sentinel.rb     a worker
#     ruby sidekiq_sentinel.rb             reads "key" from a replica, then enqueues jobs for ever
require "sidekiq"

SENTINELS = ENV.fetch("SENTINEL_PORTS").split.map { |port| { host: "127.0.0.1", port: port.to_i } }
REDIS = { url: "redis://mymaster/0", sentinels: SENTINELS, role: :master }.freeze

Sidekiq.configure_server { |config| config.redis = REDIS.dup }
Sidekiq.configure_client { |config| config.redis = REDIS.dup }

class Tick
  include Sidekiq::Worker

  def perform
    Sidekiq.redis { |redis| redis.incr("Sidekiq, worker") }
  end
end

def repeat_after_errors
  yield
rescue Redis::BaseConnectionError, Redis::CommandError => e
  warn e.message
  sleep 0.02
  retry
end

if $PROGRAM_NAME == __FILE__
  replica = Redis.new(REDIS.merge(role: :slave))
  abort "wrong value" unless repeat_after_errors { replica.get("key") } == "value"
  loop do
    repeat_after_errors do
      Tick.perform_async
      Sidekiq.redis { |redis| redis.incr("Sidekiq, producer") }
    end
    sleep 0.02
  end
end
