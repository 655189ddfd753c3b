/* Planted bugs of forwarding. Each bug breaks one rule of the protocol, and sim_forward must detect
 * it (sim_forward --mutant NAME). The bugs are compiled only with -DFORWARD_MUTANTS, never into a
 * server. In other builds FORWARD_MUTANT is the constant false. */
#pragma once

#define FORWARD_MUTANTS_LIST(X)                                                                    \
    /* The origin sends requests again before it knows whether they have taken effect. */          \
    X(requests_are_repeated_at_once)                                                               \
    /* The origin does not use the receipts that it has received. */                               \
    X(receipts_are_ignored)                                                                        \
    /* The leader sends the receipts before it has applied its log. */                             \
    X(receipts_are_sent_at_once)                                                                   \
    /* The origin lets the leader delete the receipts of open requests. */                         \
    X(open_requests_are_confirmed)                                                                 \
    /* A deletion also applies to receipts that the leader has not seen yet. */                    \
    X(unapplied_receipts_are_deleted)                                                              \
    /* The origin enters at the leader of an older term. */                                        \
    X(older_terms_are_trusted)                                                                     \
    /* A node that was removed for a while sends its open writes again. */                         \
    X(tombstones_are_ignored)                                                                      \
    /* Receipts are only deleted by entries that have other content. */                            \
    X(idle_shards_keep_receipts)                                                                   \
    /* The origin accepts the answer of an epoch, although it has sent the request again since. */ \
    X(older_answers_count)                                                                         \
    /* EXEC runs at a leader that has not observed the watched keys since WATCH. */                \
    X(watches_survive_leaders)                                                                     \
    /* Requests for another shard do not wait for the earlier requests of the client. */           \
    X(shards_are_not_ordered)                                                                      \
    /* The leader executes requests of older epochs. */                                            \
    X(older_epochs_continue)                                                                       \
    /* The leader accepts an origin while a request of an older epoch is still running. */         \
    X(older_requests_run_on)                                                                       \
    /* The leader accepts an origin that has entered for another term. */                          \
    X(origins_of_any_term_enter)                                                                   \
    /* Log entries do not contain the earlier results of the client. */                            \
    X(earlier_results_are_lost)                                                                    \
    /* A write does not wait until the origin has confirmed large earlier results. */              \
    X(large_results_are_not_confirmed)                                                             \
    /* The origin sends a write again if the entry with its effect has no room for the reply. */   \
    X(effects_without_replies_are_ignored)                                                         \
    /* The origin repeats a read although a later write may have taken effect. */                  \
    X(reads_are_repeated_after_writes)                                                             \
    /* A write that has waited too long is answered as not executed, although it may have been. */ \
    X(late_writes_count_as_not_executed)                                                           \
    /* A request that changes other servers (MIGRATE) is sent to a second leader. */               \
    X(migrations_are_repeated)                                                                     \
    /* A blocked request begins its wait anew at each new leader. */                               \
    X(block_states_are_forgotten)                                                                  \
    /* The origin confirms earlier results that it has not received. */                            \
    X(missing_results_are_confirmed)                                                               \
    /* The origin sends a request again although its leader has named it as a poison request. */   \
    X(poison_requests_are_repeated)                                                                \
    /* The origin answers a poison request as not executed before it has looked for its effect. */ \
    X(poison_requests_end_at_once)                                                                 \
    /* The receipts wait for the commit index, not the last one. The simulator plants this. */     \
    X(welcome_names_the_commit_index)

enum forward_mutant {
    FORWARD_MUTANT_none = 0,
#define FORWARD_MUTANT_ENUM(name) FORWARD_MUTANT_##name,
    FORWARD_MUTANTS_LIST(FORWARD_MUTANT_ENUM)
#undef FORWARD_MUTANT_ENUM
};

#ifdef FORWARD_MUTANTS
extern int forward_mutant_planted; /* defined by the simulator */
#define FORWARD_MUTANT(name) (forward_mutant_planted == FORWARD_MUTANT_##name)
#else
#define FORWARD_MUTANT(name) false
#endif
