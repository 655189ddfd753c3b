# Jobs for the workers of sidekiq_worker_test.py. REDIS_URL is the server.
#
#     ruby sidekiq_jobs.rb JOB NAME...     enqueues a job for each name, and prints the names of the
#                                          jobs that the server has acknowledged
#     ruby sidekiq_jobs.rb later NAME      enqueues a job that becomes due after a second
#     ruby sidekiq_jobs.rb retry           makes the jobs that have failed due now
require "sidekiq"
require "sidekiq/api"

Sidekiq.configure_server { |config| config.options[:poll_interval_average] = 0.3 }

class Count
  include Sidekiq::Worker

  def perform(name)
    Sidekiq.redis { |redis| redis.hincrby("runs", name, 1) }
  end
end

class SucceedsAtTheThirdAttempt
  include Sidekiq::Worker

  def perform(name)
    runs = Sidekiq.redis { |redis| redis.hincrby("runs", name, 1) }
    raise "attempt #{runs}" if runs < 3
  end
end

class NeverSucceeds
  include Sidekiq::Worker
  sidekiq_options retry: 0

  def perform(_name)
    raise "broken"
  end
end

# Occupies a thread of the worker while the file exists, so that the thread requests no other job.
class HoldWhileFileExists
  include Sidekiq::Worker

  def perform(path)
    Sidekiq.redis { |redis| redis.incr("holding") }
    sleep 0.01 while File.exist?(path)
  end
end

def enqueue(job, names)
  names.each do |name|
    puts name if job.perform_async(name)
  rescue Redis::BaseConnectionError, Errno::ECONNRESET
    sleep 0.05 # the server restarts
  end
end

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  word, *names = ARGV
  case word
  when "retry" then Sidekiq::RetrySet.new.retry_all
  when "later" then Count.perform_in(1, names.first)
  else enqueue(Object.const_get(word), names)
  end
end
