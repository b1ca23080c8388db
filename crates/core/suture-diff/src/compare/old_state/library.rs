//! The roles of well-known functions of the C, C++ and Rust libraries, by linkage name.

use suture_elf::Import;

fn is_listed(list: &str, name: &str) -> bool {
    let name = name.trim_start_matches('_').trim_start_matches("isoc99_").trim_start_matches("isoc23_");
    let name = name.trim_end_matches("_chk").trim_end_matches("_unlocked").trim_end_matches("64");
    list.as_bytes().split(|byte| *byte == b' ').any(|listed| listed == name.as_bytes())
}

fn arity(lists: &[(&str, usize)], name: &str) -> Option<usize> {
    lists.iter().find(|(names, _)| is_listed(names, name)).map(|(_, arity)| *arity)
}

fn has_any(parts: &[&str], name: &str) -> bool {
    parts.iter().any(|part| name.contains(part))
}

/// Whether the C or C++ runtime defines it.
pub(super) fn is_of_toolchain(import: Import<'_>) -> bool {
    match import.version {
        Some(version) => has_any(&["GLIBC", "CXXABI", "GCC_"], version),
        None => import.name.starts_with("__") || import.name.starts_with("_ITM_"),
    }
}

pub(super) fn never_returns(name: &str) -> bool {
    const NAMES: &str = "exit Exit abort assert_fail stack_chk_fail chk_fail Unwind_Resume cxa_throw cxa_rethrow \
                         longjmp siglongjmp pthread_exit err errx ZSt9terminatev";
    is_listed(NAMES, name) || name.contains("__throw_")
}

/// Whether it waits for a client, a timer or another thread.
pub(super) fn waits_for_event(name: &str) -> bool {
    const NAMES: &str = "accept accept4 poll ppoll select pselect epoll_wait epoll_pwait epoll_pwait2 recv recvfrom recvmsg \
                         recvmmsg msgrcv mq_receive pause sigwait sigwaitinfo sigtimedwait sigsuspend sleep usleep nanosleep \
                         clock_nanosleep sem_wait pthread_cond_wait pthread_cond_timedwait pthread_join getchar scanf SSL_read \
                         event_base_loop event_base_dispatch ev_run uv_run g_main_loop_run qb_loop_run sd_event_loop zmq_recv";
    is_listed(NAMES, name)
}

/// Whether it reads from a client or from a file.
pub(super) fn reads_input(name: &str) -> bool {
    is_listed("read readv fread fgets fgetc getc uflow getline getdelim fscanf", name)
        || ["_ZSt7getline", "_ZNSi", "_ZStrs"].iter().any(|start| name.starts_with(start))
}

/// Whether it suspends a coroutine that has a stack of its own.
pub(super) fn switches_stacks(name: &str) -> bool {
    // Boost.Context and brpc end their names alike, and so do glibc and libucontext.
    ["jump_fcontext", "ontop_fcontext", "swapcontext"].iter().any(|end| name.ends_with(end))
        || matches!(
            name,
            "co_switch" | "coctx_swap" | "acosw" | "_mco_switch" | "swap_registers" | "qemu_coroutine_switch"
        )
}

/// Whether a function of a shared library lets another coroutine run.
pub(super) fn yields(name: &str) -> bool {
    const NAMES: &str = "ASYNC_pause_job co_poll co_call st_read st_write st_accept st_poll st_sleep st_usleep pth_read \
                         pth_write pth_accept pth_wait pth_sleep bthread_usleep bthread_fd_wait dill_msleep dill_fdin";
    // Threads and interpreters yield without keeping a stack that the patcher doesn't see.
    let is_other = ["sched_", "pthread_", "thrd_", "g_thread_", "lua_", "rb_", "_ZNSt"]
        .iter()
        .any(|start| name.starts_with(start));
    is_listed(NAMES, name) || name.contains("yield") && !is_other
}

pub(super) fn opens_file(name: &str) -> bool {
    is_listed("open openat fopen fmemopen opendir", name)
        || has_any(&["basic_filebuf", "basic_ifstream", "OpenOptions", "4File4open"], name)
}

pub(super) fn allocates(name: &str) -> bool {
    is_listed("malloc calloc aligned_alloc memalign mmap strdup strndup Znwm Znam", name)
        || name.ends_with("malloc")
        || name.ends_with("calloc")
        || has_any(&["__rust_alloc", "__rdl_alloc", "exchange_malloc", "box_new_uninit"], name)
}

pub(super) fn frees(name: &str) -> bool {
    has_any(&["free", "Free", "_Zd", "drop_in_place", "drop_glue", "dealloc", "destroy", "munmap"], name)
}

/// Whether a function of the C library keeps a pointer that it gets.
pub(super) fn keeps_pointer(name: &str) -> bool {
    is_listed(
        "pthread_setspecific tss_set tsearch hsearch hsearch_r insque fopencookie makecontext thrd_create",
        name,
    )
}

/// Whether it writes its other arguments, or their contents, to where the first one points.
pub(super) fn copies(name: &str) -> bool {
    is_listed("memcpy memmove memset strcpy strncpy stpcpy strlcpy strcat sprintf snprintf", name)
}

/// Whether it sends, receives or frees data. Its result then says nothing about the data that it gets.
pub(super) fn only_transfers(name: &str) -> bool {
    const NAMES: &str = "write writev send sendto sendmsg SSL_write printf fprintf dprintf puts fputs putc fputc putchar fwrite fflush \
                         syslog free";
    is_listed(NAMES, name) || waits_for_event(name) || reads_input(name)
}

/// Whether it fills the memory at its first argument with zeros.
pub(super) fn wipes(name: &str) -> bool {
    is_listed("bzero explicit_bzero OPENSSL_cleanse sodium_memzero", name)
}

/// Whether it is a method of a C++ string that returns that string.
pub(super) fn returns_its_string(name: &str) -> bool {
    name.starts_with("_ZNSt")
        && name.contains("basic_string")
        && has_any(&["10_M_replaceE", "7replaceEm", "6insertEm", "appendE"], name)
}

/// Whether it sets the C++ string that is its first argument.
pub(super) fn assigns_string(name: &str) -> bool {
    name.starts_with("_ZNSt")
        && name.contains("basic_string")
        && has_any(&["assign", "_M_replace", "aSE"], name)
}

/// Whether it adds its other arguments to the container that is its first.
pub(super) fn inserts(name: &str) -> bool {
    has_any(&["6insert", "_M_insert", "_M_realloc_insert", "emplace", "push_back", "4push"], name)
}

/// Whether it changes the container, smart pointer or atomic variable that it is a method of.
pub(super) fn changes_container(name: &str) -> bool {
    let is_cpp = name.starts_with("_ZNSt")
        && (has_any(&["5eraseE", "5clearE", "5resetE", "6appendE", "8pop_backE", "9pop_frontE"], name)
            || has_any(&["St3map", "St13unordered_map"], name) && name.contains("EixE")
            || name.contains("atomic")
                && has_any(&["EppE", "EmmE", "EpLE", "EmIE", "EaSE", "fetch_", "5storeE"], name));
    let is_rust = has_any(&["9hashbrown", "11collections", "5alloc3vec"], name)
        && has_any(
            &["6remove", "remove_entry", "5clear", "6retain", "5entry", "rustc_entry", "8truncate"],
            name,
        );
    is_cpp || is_rust || inserts(name) || assigns_string(name)
}

/// Whether such a method removes entries.
pub(super) fn removes(name: &str) -> bool {
    has_any(&["5erase", "5clear", "5reset", "pop_back", "pop_front", "remove", "8truncate"], name)
}

/// Whether its name says that it returns an element of a table.
pub(super) fn looks_up(name: &str) -> bool {
    has_any(&["find", "Find", "lookup", "Lookup", "search", "get_mut", "__tls_get_addr"], name)
}

/// Whether it makes an object of C++'s library where its first argument points.
pub(super) fn constructs(name: &str) -> bool {
    name.starts_with("_ZNSt") && has_any(&["EC1", "EC2"], name)
        || name.starts_with("_ZNKSt") && name.contains("6substrE")
}

/// How many of its first arguments are settings, if it changes a setting of the process, a socket or a TLS context.
pub(super) fn configures(name: &str) -> Option<usize> {
    const ARITIES: [(&str, usize); 3] = [
        (
            "umask chroot setuid setgid seteuid setegid setgroups setrlimit putenv unsetenv personality mlockall",
            1,
        ),
        ("signal sysv_signal setenv setreuid setregid initgroups chmod fchmod listen prctl", 2),
        ("setresuid setresgid setsockopt seccomp_rule_add SSL_CTX_ctrl", 3),
    ];
    arity(&ARITIES, name)
        .or_else(|| (name.starts_with("SSL_CTX_set_") || name == "SSL_CTX_clear_options").then_some(2))
}

/// Whether it runs its second argument once for its first.
pub(super) fn calls_once(name: &str) -> bool {
    is_listed("pthread_once call_once CRYPTO_THREAD_run_once uv_once", name)
        || name.contains("__gthread_once")
}

/// Whether a demangled name is that of the code into which a lazy initialiser is compiled.
pub(super) fn is_initialiser(name: &str) -> bool {
    name.contains("_Prepare_execution") && has_any(&["_FUN", "__invoke"], name)
        || name.contains("{closure") && has_any(&["Once::call_once", "Once>::call_once"], name)
        || has_any(&["OnceCell", "LazyCell", "lazy::Storage"], name)
            && has_any(&["::initialize", "::try_init", "::really_init", "::get_or_init_slow"], name)
}

/// Whether a demangled name belongs to Rust's containers. Such code changes with the optimiser's view of its callers.
pub(super) fn only_manages_memory(name: &str) -> bool {
    let name = name.trim_start_matches('<');
    ["alloc::raw_vec::", "hashbrown::raw::", "core::ptr::drop_"].iter().any(|start| name.starts_with(start))
}

/// Whether a name says that the function initialises its library.
pub(super) fn is_named_like_setup(name: &str) -> bool {
    let name = name.split('(').next().unwrap_or(name);
    let is_word = |word: &str| is_listed("init initialize initialise setup startup", word);
    name.split(['_', ':']).any(is_word) || has_any(&["set_up", "Init", "Setup", "OnLoad"], name)
}

/// The words of a demangled name in lower case, without its namespace.
fn words(name: &str) -> Vec<String> {
    let own = name.split('(').next().and_then(|path| path.rsplit("::").next()).unwrap_or_default();
    let letters: Vec<_> = own.chars().collect();
    let words = letters.chunk_by(|one, next| one.is_alphabetic() && next.is_lowercase());
    words.map(|word| String::from_iter(word).to_lowercase()).collect()
}

/// Whether a name says that the function makes an object or fills in its settings.
pub(super) fn is_named_like_constructor(name: &str) -> bool {
    const WORDS: &str = "init initialize initialise setup startup conf configure defaults create accept";
    words(name).iter().any(|word| is_listed(WORDS, word))
}

/// Whether a name says that the function changes a setting.
pub(super) fn is_named_like_setter(name: &str) -> bool {
    words(name)
        .iter()
        .any(|word| is_listed("set setopt setsockopt config configure limit enable disable", word))
}

/// Whether it takes (`true`) or releases (`false`) a lock.
pub(super) fn locks(name: &str) -> Option<bool> {
    if has_any(&["pthread_", "gthread_", "mtx_", "mutex", "glibcxx_rwlock"], name)
        && !has_any(&["init", "destroy", "attr", "clock", "contended"], name)
    {
        name.contains("lock").then(|| !name.contains("unlock"))
    } else if name.ends_with("_lock") || has_any(&["4lockEv", "4LockEv"], name) {
        Some(true)
    } else if name.ends_with("_unlock") || has_any(&["6unlockEv", "6UnlockEv"], name) {
        Some(false)
    } else {
        is_listed("sem_wait sem_post", name).then_some(name == "sem_wait")
    }
}
